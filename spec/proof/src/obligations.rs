//! Generates what has to be proved: the *proof obligations*.
//!
//! The invariant holds in the beginning, and every step preserves it. Then it holds in every run.
//! A lemma by induction may assume itself for smaller things: terms are numbers, and logs are
//! finite.

use crate::logic::{Expr, Formula, Substitution, Variable};
use crate::reader::order;
use crate::theory::{Lemma, MachineStep, Named, Theory, Update};

/// Something to prove.
#[derive(Clone, Debug)]
pub struct Obligation {
    /// Its name, such as `vote.VoteOnce`: the step, and what has to hold after it.
    pub name: String,
    /// What may be used, by name.
    pub hypotheses: Vec<(String, Formula)>,
    /// What has to follow.
    pub goal: Formula,
}

/// Everything that has to be proved.
#[must_use]
pub fn obligations(theory: &Theory) -> Vec<Obligation> {
    let mut all = Vec::new();
    let axioms: Vec<_> = theory.axioms.iter().map(name_and_formula).collect();

    let mut initially = axioms.clone();
    initially.extend(theory.initial.iter().map(name_and_formula));
    for (name, goal) in theory.invariant.iter().map(name_and_formula) {
        all.push(Obligation { name: format!("init.{name}"), hypotheses: initially.clone(), goal });
    }

    let mut known = axioms;
    known.extend(theory.invariant.iter().map(name_and_formula));
    for lemma in theory.lemmas.iter().filter(|lemma| lemma.step.is_none()) {
        add_lemma(lemma, "lemma", &known, &mut all);
    }
    for step in &theory.steps {
        add_step(theory, step, known.clone(), &mut all);
    }

    // A theorem may also use the lemmas that belong to no step, and the theorems before it.
    let lemmas = theory.lemmas.iter().filter(|lemma| lemma.step.is_none());
    known.extend(lemmas.map(|lemma| (lemma.name.clone(), for_all_values(lemma))));
    for (name, goal) in theory.theorems.iter().map(name_and_formula) {
        let hypotheses = known.clone();
        known.push((name.clone(), goal.clone()));
        all.push(Obligation { name: format!("theorem.{name}"), hypotheses, goal });
    }
    all
}

fn name_and_formula(named: &Named) -> (String, Formula) {
    (named.name.clone(), named.formula.clone())
}

/// The step preserves each conjunct of the invariant. Each may use those before it.
fn add_step(
    theory: &Theory,
    step: &MachineStep,
    mut known: Vec<(String, Formula)>,
    all: &mut Vec<Obligation>,
) {
    for (i, condition) in step.conditions.iter().enumerate() {
        let name = condition.guard.clone().unwrap_or_else(|| format!("{}{}", step.name, i + 1));
        known.push((name, condition.formula.clone()));
    }

    for lemma in theory.lemmas_of(step) {
        add_lemma(lemma, &step.name, &known, all);
        known.push((lemma.name.clone(), for_all_values(lemma)));
    }

    for conjunct in &theory.invariant {
        let goal = after(&conjunct.formula, &step.changes);
        let name = format!("{}.{}", step.name, conjunct.name);
        all.push(Obligation { name, hypotheses: known.clone(), goal: goal.clone() });
        known.push((format!("{}+", conjunct.name), goal));
    }
}

/// What the lemma says of all values of its variables.
fn for_all_values(lemma: &Lemma) -> Formula {
    if lemma.variables.is_empty() {
        return lemma.statement();
    }
    Formula::All(lemma.variables.clone(), Box::new(lemma.statement()))
}

/// The lemma by contradiction: each intermediate result may use those before it, and that the
/// conclusion is false.
fn add_lemma(lemma: &Lemma, place: &str, known: &[(String, Formula)], all: &mut Vec<Obligation>) {
    let mut hypotheses = known.to_vec();
    let name = format!("{place}.{}", lemma.name);
    hypotheses.push(("given".into(), lemma.given.clone()));
    hypotheses.push(("false".into(), lemma.show.clone().not()));
    if lemma.by_induction
        && let [variable] = &*lemma.variables
    {
        hypotheses.push(("smaller".into(), induction_hypothesis(lemma, variable)));
    }
    let uses = lemma.uses.iter().enumerate();
    hypotheses.extend(uses.map(|(i, used)| (format!("use{}", i + 1), used.clone())));

    for (i, so) in lemma.so.iter().enumerate() {
        let name = format!("{name}.{}", i + 1);
        all.push(Obligation { name, hypotheses: hypotheses.clone(), goal: so.clone() });
        hypotheses.push((format!("so{}", i + 1), so.clone()));
    }
    all.push(Obligation { name, hypotheses, goal: Formula::FALSE });
}

/// What the lemma says of everything smaller than `variable`. Of two logs, the one with the earlier
/// last term is smaller, or else the one that is a prefix of the other.
fn induction_hypothesis(lemma: &Lemma, variable: &Variable) -> Formula {
    let other = Variable { name: format!("{}'", variable.name), sort: variable.sort.clone() };
    let smaller = Expr::Variable(other.clone());
    let larger = Expr::Variable(variable.clone());

    let mut is_smaller = less(&smaller, &larger, &variable.sort);
    if variable.sort == "Log" {
        let smaller_term = Expr::Apply("last".into(), vec![smaller.clone()]);
        let larger_term = Expr::Apply("last".into(), vec![larger]);
        let earlier_term = less(&smaller_term, &larger_term, "Term");
        let same_term = Formula::Equal(smaller_term, larger_term);
        is_smaller = Formula::Or(vec![earlier_term, Formula::And(vec![same_term, is_smaller])]);
    }

    let statement = lemma.statement().with(&Substitution::from([(variable.clone(), smaller)]));
    Formula::All(vec![other], Box::new(is_smaller.implies(statement)))
}

/// The strict order of a sort.
fn less(a: &Expr, b: &Expr, sort: &str) -> Formula {
    let at_most = Formula::Holds(order(sort), vec![a.clone(), b.clone()]);
    Formula::And(vec![at_most, Formula::Equal(a.clone(), b.clone()).not()])
}

/// The formula about the state after these changes, as a formula about the state before them.
#[must_use]
pub fn after(formula: &Formula, changes: &[Update]) -> Formula {
    let terms = |terms: &[Expr]| terms.iter().map(|term| term_after(term, changes)).collect();
    let all = |all: &[Formula]| all.iter().map(|formula| after(formula, changes)).collect();

    match formula {
        Formula::Holds(name, arguments) => {
            // Relations only grow: one holds afterwards if it held before, or if a change adds the arguments.
            let arguments: Vec<Expr> = terms(arguments);
            let mut ways = vec![Formula::Holds(name.clone(), arguments.clone())];
            for change in changes {
                if let Update::Holds(changed, at, bound, condition) = change
                    && changed == name
                {
                    ways.push(is_added(&arguments, at, bound, condition));
                }
            }
            if ways.len() == 1 { ways.remove(0) } else { Formula::Or(ways) }
        }
        Formula::Equal(a, b) => Formula::Equal(term_after(a, changes), term_after(b, changes)),
        Formula::Not(inner) => after(inner, changes).not(),
        Formula::And(parts) => Formula::And(all(parts)),
        Formula::Or(parts) => Formula::Or(all(parts)),
        Formula::All(bound, inner) => Formula::All(bound.clone(), Box::new(after(inner, changes))),
        Formula::Some(bound, inner) => {
            Formula::Some(bound.clone(), Box::new(after(inner, changes)))
        }
    }
}

/// Whether a change makes the relation hold for these arguments.
fn is_added(arguments: &[Expr], at: &[Expr], bound: &[Variable], condition: &Formula) -> Formula {
    let mut same = Vec::new();
    let mut new = Substitution::new();
    for (argument, place) in arguments.iter().zip(at) {
        match place {
            Expr::Variable(variable) if bound.contains(variable) => {
                new.insert(variable.clone(), argument.clone());
            }
            _ => same.push(Formula::Equal(argument.clone(), place.clone())),
        }
    }
    same.push(condition.with(&new));
    Formula::And(same)
}

fn term_after(term: &Expr, changes: &[Update]) -> Expr {
    let Expr::Apply(name, arguments) = term else { return term.clone() };
    let arguments: Vec<Expr> = arguments.iter().map(|term| term_after(term, changes)).collect();

    let mut value = Expr::Apply(name.clone(), arguments.clone());
    for change in changes {
        match change {
            Update::Value(changed, at, new) if changed == name => {
                let same = arguments.iter().zip(at);
                let same = same.map(|(a, b)| Formula::Equal(a.clone(), b.clone())).collect();
                value =
                    Expr::If(Box::new(Formula::And(same)), Box::new(new.clone()), Box::new(value));
            }
            Update::Value(..) | Update::Holds(..) => {}
        }
    }
    value
}
