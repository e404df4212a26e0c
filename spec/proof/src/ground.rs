//! Decides whether formulas without variables contradict each other.
//!
//! It tries truth values for relations and equations, with unit propagation and congruence closure
//! between the choices. It knows nothing of Raft.

use std::collections::BTreeMap;

use crate::logic::{Expr, Formula};

/// How many cases to try. A proof needs far fewer.
const MOST_CASES: usize = 20_000;

/// The number of an equation, and its truth value. A relation is an equation with the thing "true".
type Literal = (usize, bool);

/// The thing "true".
const TRUE: usize = 0;
/// The thing "false".
const FALSE: usize = 1;

/// What a round of propagation found.
enum Propagation {
    /// The known truth values contradict each other.
    Conflict,
    /// Further truth values are known now.
    Progress,
    Unchanged,
}

/// Formulas as clauses. In each clause, at least one literal must hold.
#[derive(Default)]
pub struct Ground {
    /// Each term: its function and its arguments.
    terms: Vec<(usize, Vec<usize>)>,
    numbers: BTreeMap<(usize, Vec<usize>), usize>,
    names: BTreeMap<String, usize>,
    /// Each equation: the two terms.
    equations: Vec<(usize, usize)>,
    equation_numbers: BTreeMap<(usize, usize), usize>,
    clauses: Vec<Vec<Literal>>,
}

impl Ground {
    /// No formulas yet.
    #[must_use]
    pub fn new() -> Ground {
        let mut new = Ground::default();
        new.constant("true".into());
        new.constant("false".into());
        new
    }

    /// Adds a formula. "Not" stands only before relations and equations.
    pub fn add(&mut self, formula: &Formula) {
        if let Formula::And(all) = formula {
            all.iter().for_each(|one| self.add(one));
        } else {
            let literal = self.literal(formula);
            self.clauses.push(vec![literal]);
        }
    }

    /// Whether no truth values satisfy all formulas.
    #[must_use]
    pub fn is_contradictory(&self) -> bool {
        let mut cases = 0;
        self.refuted(vec![None; self.equations.len()], &mut cases)
    }

    /// A literal that implies the formula.
    fn literal(&mut self, formula: &Formula) -> Literal {
        match formula {
            Formula::Not(inner) => {
                let (equation, value) = self.literal(inner);
                (equation, !value)
            }
            Formula::Equal(a, b) => {
                let a = self.term(a);
                let b = self.term(b);
                (self.equation(a, b), true)
            }
            Formula::Holds(name, arguments) => {
                let term = self.apply(name, arguments);
                (self.equation(term, TRUE), true)
            }
            Formula::And(all) | Formula::Or(all) => {
                let parts: Vec<Literal> = all.iter().map(|one| self.literal(one)).collect();
                let name = self.fresh_constant();
                let this = self.equation(name, TRUE);

                // Each clause begins with "not this", so its other literals matter only once `this` holds.
                if matches!(formula, Formula::And(_)) {
                    self.clauses.extend(parts.into_iter().map(|part| vec![(this, false), part]));
                } else {
                    self.clauses.push([(this, false)].into_iter().chain(parts).collect());
                }
                (this, true)
            }
            Formula::All(..) | Formula::Some(..) => {
                // It says nothing, so nothing is proved with it.
                let name = self.fresh_constant();
                (self.equation(name, TRUE), true)
            }
        }
    }

    fn term(&mut self, term: &Expr) -> usize {
        match term {
            Expr::Variable(variable) => self.constant(variable.name.clone()),
            Expr::Apply(name, arguments) => self.apply(name, arguments),
            Expr::If(..) => self.fresh_constant(),
        }
    }

    fn apply(&mut self, name: &str, arguments: &[Expr]) -> usize {
        let arguments = arguments.iter().map(|term| self.term(term)).collect();
        self.number(name.to_owned(), arguments)
    }

    fn constant(&mut self, name: String) -> usize {
        self.number(name, Vec::new())
    }

    /// A new constant, about which nothing is known.
    fn fresh_constant(&mut self) -> usize {
        self.constant(format!("?{}", self.terms.len()))
    }

    /// The number of a term. The same term always gets the same number.
    fn number(&mut self, name: String, arguments: Vec<usize>) -> usize {
        let names = self.names.len();
        let key = (*self.names.entry(name).or_insert(names), arguments);
        let next = self.terms.len();
        *self.numbers.entry(key.clone()).or_insert_with(|| {
            self.terms.push(key);
            next
        })
    }

    fn equation(&mut self, a: usize, b: usize) -> usize {
        let key = (a.min(b), a.max(b));
        let next = self.equations.len();
        *self.equation_numbers.entry(key).or_insert_with(|| {
            self.equations.push(key);
            next
        })
    }

    /// Whether no truth values satisfy all clauses, given those that are `known`.
    fn refuted(&self, mut known: Vec<Option<bool>>, cases: &mut usize) -> bool {
        *cases += 1;
        loop {
            match self.propagate_units(&mut known) {
                Propagation::Conflict => return true,
                Propagation::Progress => continue,
                Propagation::Unchanged => {}
            }
            match self.propagate_equalities(&mut known) {
                Propagation::Conflict => return true,
                Propagation::Progress => {}
                Propagation::Unchanged => break,
            }
        }

        let open = self.clauses.iter().filter(|clause| is_open(clause, &known));
        let Some(clause) = open.min_by_key(|clause| undecided(clause, &known).count()) else {
            return false;
        };
        let Some((equation, wanted)) = undecided(clause, &known).next() else { return true };

        // A search that runs out of cases refutes nothing, so the limit cannot make a proof pass.
        [wanted, !wanted].into_iter().all(|value| {
            let mut next = known.clone();
            next[equation] = Some(value);
            *cases < MOST_CASES && self.refuted(next, cases)
        })
    }

    /// Makes a literal true if all other literals of its clause are false.
    fn propagate_units(&self, known: &mut [Option<bool>]) -> Propagation {
        let mut result = Propagation::Unchanged;
        for clause in &self.clauses {
            if is_satisfied(clause, known) {
                continue;
            }

            let mut open = clause.iter().filter(|(equation, _)| known[*equation].is_none());
            match (open.next(), open.next()) {
                (None, _) => return Propagation::Conflict,
                (Some((equation, value)), None) => {
                    known[*equation] = Some(*value);
                    result = Propagation::Progress;
                }
                (Some(_), Some(_)) => {}
            }
        }
        result
    }

    /// Decides the equations that follow because equal things may replace each other.
    fn propagate_equalities(&self, known: &mut [Option<bool>]) -> Propagation {
        let class = self.classes(known);
        if class[TRUE] == class[FALSE] {
            return Propagation::Conflict;
        }

        let mut result = Propagation::Unchanged;
        for (equation, (a, b)) in self.equations.iter().enumerate() {
            let a = class[*a];
            let b = class[*b];
            let differ =
                (a, b) == (class[TRUE], class[FALSE]) || (b, a) == (class[TRUE], class[FALSE]);
            match known[equation] {
                Some(false) if a == b => return Propagation::Conflict,
                Some(true) if differ => return Propagation::Conflict,
                None if a == b || differ => {
                    known[equation] = Some(a == b);
                    result = Propagation::Progress;
                }
                Some(_) | None => {}
            }
        }
        result
    }

    /// The class of each term. Terms of one class name the same thing.
    fn classes(&self, known: &[Option<bool>]) -> Vec<usize> {
        let mut class: Vec<usize> = (0..self.terms.len()).collect();
        for ((a, b), known) in self.equations.iter().zip(known) {
            match known {
                Some(true) => merge(&mut class, *a, *b),
                // A relation that is not true is false. `equation` puts `TRUE` first, as the lowest number.
                Some(false) if *a == TRUE => merge(&mut class, FALSE, *b),
                Some(false) | None => false,
            };
        }

        // Congruence: a function has equal values for equal arguments.
        loop {
            let mut seen: BTreeMap<(usize, Vec<usize>), usize> = BTreeMap::new();
            let mut changed = false;
            for (term, (name, arguments)) in self.terms.iter().enumerate() {
                if !arguments.is_empty() {
                    let key = (*name, arguments.iter().map(|term| class[*term]).collect());
                    let other = *seen.entry(key).or_insert(term);
                    changed |= merge(&mut class, term, other);
                }
            }
            if !changed {
                return class;
            }
        }
    }
}

fn is_satisfied(clause: &[Literal], known: &[Option<bool>]) -> bool {
    clause.iter().any(|(equation, value)| known[*equation] == Some(*value))
}

/// Whether the clause needs a choice: its first literal is false, and no other is true yet.
fn is_open(clause: &[Literal], known: &[Option<bool>]) -> bool {
    let (equation, value) = clause[0];
    known[equation] == Some(!value) && !is_satisfied(clause, known)
}

fn undecided(clause: &[Literal], known: &[Option<bool>]) -> impl Iterator<Item = Literal> {
    clause.iter().copied().filter(|(equation, _)| known[*equation].is_none())
}

/// Makes two classes one. Returns whether they were two.
fn merge(class: &mut [usize], a: usize, b: usize) -> bool {
    let from = class[a].max(class[b]);
    let to = class[a].min(class[b]);
    if from != to {
        class.iter_mut().filter(|class| **class == from).for_each(|class| *class = to);
    }
    from != to
}
