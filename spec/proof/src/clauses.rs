//! Rewrites formulas so that only "for all" is left, and only at the front.
//!
//! "There is" becomes a function that names what there is (Skolem). The new formulas contradict each
//! other exactly if the old ones do.

use std::collections::BTreeMap;

use crate::logic::{Expr, Formula, Signature, Signatures, Substitution, Variable};
use crate::obligations::Obligation;

/// A formula without quantifiers that holds for all values of its variables. "Not" stands only
/// before relations and equations.
#[derive(Clone, Debug)]
pub struct Clause {
    /// The variables, in the order in which a certificate gives their values.
    pub variables: Vec<Variable>,
    /// What holds.
    pub body: Formula,
}

/// An obligation as clauses that must contradict each other.
#[derive(Clone, Debug)]
pub struct Contradiction {
    /// The clauses by name: the hypotheses, and that the goal is false.
    pub clauses: BTreeMap<String, Clause>,
    /// The functions and relations in them.
    pub signatures: Signatures,
}

impl Contradiction {
    /// The obligation is proved once these clauses are seen to contradict each other.
    ///
    /// # Errors
    /// If a name has two meanings.
    pub fn of(obligation: &Obligation, signatures: &Signatures) -> Result<Contradiction, String> {
        let mut this = Contradiction { clauses: BTreeMap::new(), signatures: signatures.clone() };
        let goal = ("goal".to_owned(), obligation.goal.clone().not());
        let all: Vec<_> = obligation.hypotheses.iter().chain([&goal]).collect();

        // A free variable, such as the parameter of a step, becomes a constant that all clauses share.
        let mut fixed = Vec::new();
        for (_, formula) in &all {
            formula.free(&mut Vec::new(), &mut fixed);
        }
        let mut constants = Substitution::new();
        for variable in fixed {
            let signature = Signature { arguments: Vec::new(), value: Some(variable.sort.clone()) };
            let name = this.declare(letter(&variable.name), signature);
            constants.insert(variable, Expr::Apply(name, Vec::new()));
        }

        for (name, formula) in all {
            formula.check(&this.signatures).map_err(|error| format!("{name}: {error}"))?;
            let mut parts = Vec::new();
            this.split(name, &formula.with(&constants), true, &[], &mut parts);
            for (i, clause) in parts.into_iter().enumerate() {
                let name = if i == 0 { name.clone() } else { format!("{name}.{}", i + 1) };
                if this.clauses.insert(name.clone(), clause).is_some() {
                    return Err(format!("two hypotheses are named {name}"));
                }
            }
        }
        Ok(this)
    }

    /// Declares a new function, and returns its name.
    fn declare(&mut self, wish: &str, signature: Signature) -> String {
        let mut name = wish.to_owned();
        let mut number = 2;
        while self.signatures.contains_key(&name) {
            name = format!("{wish}{number}");
            number += 1;
        }
        self.signatures.insert(name.clone(), signature);
        name
    }

    /// Adds the clauses of a formula if `positive`, and otherwise those of its negation. `outer` are the
    /// universal variables around the formula.
    fn split(
        &mut self,
        name: &str,
        formula: &Formula,
        positive: bool,
        outer: &[Variable],
        parts: &mut Vec<Clause>,
    ) {
        match (formula, positive) {
            (Formula::Not(inner), _) => self.split(name, inner, !positive, outer, parts),
            (Formula::And(all), true) | (Formula::Or(all), false) => {
                all.iter().for_each(|one| self.split(name, one, positive, outer, parts));
            }
            (Formula::All(bound, inner), true) | (Formula::Some(bound, inner), false) => {
                self.split(name, inner, positive, &[outer, bound].concat(), parts);
            }
            (Formula::Some(bound, inner), true) | (Formula::All(bound, inner), false) => {
                let inner = self.skolemise(name, bound, inner, outer);
                self.split(name, &inner, positive, outer, parts);
            }
            _ => {
                let body = self.quantifier_free(name, formula, positive, outer);
                let mut variables = Vec::new();
                body.free(&mut Vec::new(), &mut variables);
                parts.push(Clause { variables, body });
            }
        }
    }

    /// Replaces each existential variable in `bound` by a new function. Its arguments are the universal
    /// variables in `outer` that the formula uses.
    fn skolemise(
        &mut self,
        name: &str,
        bound: &[Variable],
        inner: &Formula,
        outer: &[Variable],
    ) -> Formula {
        let mut free = Vec::new();
        inner.free(&mut bound.to_vec(), &mut free);
        free.retain(|variable| outer.contains(variable));

        let mut new = Substitution::new();
        for variable in bound {
            let arguments = free.iter().map(|variable| variable.sort.clone()).collect();
            let signature = Signature { arguments, value: Some(variable.sort.clone()) };
            let function = self.declare(&format!("{}!{name}", letter(&variable.name)), signature);
            let arguments = free.iter().cloned().map(Expr::Variable).collect();
            new.insert(variable.clone(), Expr::Apply(function, arguments));
        }
        inner.with(&new)
    }

    /// The formula if `positive`, and otherwise its negation, without quantifiers and "if". Its universal
    /// variables become free.
    fn quantifier_free(
        &mut self,
        name: &str,
        formula: &Formula,
        positive: bool,
        outer: &[Variable],
    ) -> Formula {
        match formula {
            Formula::Not(inner) => self.quantifier_free(name, inner, !positive, outer),
            Formula::And(all) | Formula::Or(all) => {
                let parts = all.iter();
                let parts =
                    parts.map(|one| self.quantifier_free(name, one, positive, outer)).collect();
                let is_conjunction = matches!(formula, Formula::And(_)) == positive;
                if is_conjunction { Formula::And(parts) } else { Formula::Or(parts) }
            }
            Formula::All(bound, inner) | Formula::Some(bound, inner) => {
                if matches!(formula, Formula::All(..)) == positive {
                    return self.quantifier_free(name, inner, positive, &[outer, bound].concat());
                }
                let inner = self.skolemise(name, bound, inner, outer);
                self.quantifier_free(name, &inner, positive, outer)
            }
            Formula::Holds(..) | Formula::Equal(..) => match by_cases(formula) {
                Some(cases) => self.quantifier_free(name, &cases, positive, outer),
                None if positive => formula.clone(),
                None => formula.clone().not(),
            },
        }
    }
}

/// The letter of a variable, without the number that sets it apart.
fn letter(name: &str) -> &str {
    name.split(['.', '\'']).next().unwrap_or(name)
}

/// The formula without its first "if": both cases, each under its condition.
fn by_cases(formula: &Formula) -> Option<Formula> {
    let terms: Vec<&Expr> = match formula {
        Formula::Holds(_, terms) => terms.iter().collect(),
        Formula::Equal(a, b) => vec![a, b],
        _ => return None,
    };
    let choice = terms.into_iter().find_map(first_if)?.clone();
    let Expr::If(condition, yes, no) = &choice else { return None };

    let with = |value: &Expr| match formula {
        Formula::Holds(name, terms) => Formula::Holds(
            name.clone(),
            terms.iter().map(|t| replace_term(t, &choice, value)).collect(),
        ),
        Formula::Equal(a, b) => {
            Formula::Equal(replace_term(a, &choice, value), replace_term(b, &choice, value))
        }
        other => other.clone(),
    };
    Some(Formula::And(vec![
        (**condition).clone().implies(with(yes)),
        (**condition).clone().not().implies(with(no)),
    ]))
}

fn first_if(term: &Expr) -> Option<&Expr> {
    match term {
        Expr::Variable(_) => None,
        Expr::Apply(_, arguments) => arguments.iter().find_map(first_if),
        Expr::If(..) => Some(term),
    }
}

/// The term with `value` wherever it has `old`.
fn replace_term(term: &Expr, old: &Expr, value: &Expr) -> Expr {
    match term {
        _ if term == old => value.clone(),
        Expr::Apply(name, arguments) => Expr::Apply(
            name.clone(),
            arguments.iter().map(|t| replace_term(t, old, value)).collect(),
        ),
        Expr::Variable(_) | Expr::If(..) => term.clone(),
    }
}
