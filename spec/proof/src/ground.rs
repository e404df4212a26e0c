//! Decides whether formulas without variables contradict each other.
//!
//! It tries truth values for relations and equations, and follows two rules: what a formula forces,
//! and that equal things may replace each other. It knows nothing of Raft.

use std::collections::BTreeMap;

use crate::logic::{Expr, Formula};

/// How many cases to try. A proof needs far fewer.
const MOST_CASES: usize = 20_000;

/// An equation, and whether it is so. A relation is an equation with the thing "true".
type Literal = (usize, bool);

/// The thing "true".
const TRUE: usize = 0;
/// The thing "false".
const FALSE: usize = 1;

/// Formulas as clauses. Of each clause at least one literal must be so.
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
                let (equation, is) = self.literal(inner);
                (equation, !is)
            }
            Formula::Equal(a, b) => {
                let (a, b) = (self.term(a), self.term(b));
                (self.equation(a, b), true)
            }
            Formula::Holds(name, arguments) => {
                let term = self.apply(name, arguments);
                (self.equation(term, TRUE), true)
            }
            Formula::And(all) | Formula::Or(all) => {
                let parts: Vec<Literal> = all.iter().map(|one| self.literal(one)).collect();
                let name = self.constant(format!("?{}", self.terms.len()));
                let this = self.equation(name, TRUE);
                // The first literal says whether the others matter.
                if matches!(formula, Formula::And(_)) {
                    self.clauses.extend(parts.into_iter().map(|part| vec![(this, false), part]));
                } else {
                    self.clauses.push([(this, false)].into_iter().chain(parts).collect());
                }
                (this, true)
            }
            Formula::All(..) | Formula::Some(..) => {
                // It says nothing, so nothing is proved with it.
                let name = self.constant(format!("?{}", self.terms.len()));
                (self.equation(name, TRUE), true)
            }
        }
    }

    fn term(&mut self, term: &Expr) -> usize {
        match term {
            Expr::Variable(variable) => self.constant(variable.name.clone()),
            Expr::Apply(name, arguments) => self.apply(name, arguments),
            // A thing that nothing is known of.
            Expr::If(..) => self.constant(format!("?{}", self.terms.len())),
        }
    }

    fn apply(&mut self, name: &str, arguments: &[Expr]) -> usize {
        let arguments = arguments.iter().map(|term| self.term(term)).collect();
        self.number(name.to_owned(), arguments)
    }

    fn constant(&mut self, name: String) -> usize {
        self.number(name, Vec::new())
    }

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
            match self.forced(&mut known) {
                None => return true,
                Some(true) => continue,
                Some(false) => {}
            }
            match self.equal(&mut known) {
                None => return true,
                Some(true) => {}
                Some(false) => break,
            }
        }
        let is = |(equation, is): &Literal| known[*equation] == Some(*is);
        let free = |(equation, _): &&Literal| known[*equation].is_none();
        let matters = |clause: &&Vec<Literal>| {
            known[clause[0].0] == Some(!clause[0].1) && !clause.iter().any(is)
        };
        let open = self.clauses.iter().filter(matters);
        let Some(clause) = open.min_by_key(|clause| clause.iter().filter(free).count()) else {
            return false;
        };
        let Some((equation, is)) = clause.iter().find(free).copied() else { return true };
        [is, !is].into_iter().all(|value| {
            let mut next = known.clone();
            next[equation] = Some(value);
            *cases < MOST_CASES && self.refuted(next, cases)
        })
    }

    /// Notes what a clause forces because its other literals are false. Returns whether there was
    /// anything, or none if a clause is false.
    fn forced(&self, known: &mut [Option<bool>]) -> Option<bool> {
        let mut any = false;
        for clause in &self.clauses {
            if clause.iter().any(|(equation, is)| known[*equation] == Some(*is)) {
                continue;
            }
            let mut open = clause.iter().filter(|(equation, _)| known[*equation].is_none());
            match (open.next(), open.next()) {
                (None, _) => return None,
                (Some((equation, is)), None) => {
                    known[*equation] = Some(*is);
                    any = true;
                }
                (Some(_), Some(_)) => {}
            }
        }
        Some(any)
    }

    /// Notes what follows because equal things may replace each other. Returns whether there was
    /// anything, or none if that contradicts what is known.
    fn equal(&self, known: &mut [Option<bool>]) -> Option<bool> {
        let class = self.classes(known);
        if class[TRUE] == class[FALSE] {
            return None;
        }
        let mut any = false;
        for (equation, (a, b)) in self.equations.iter().enumerate() {
            let (a, b) = (class[*a], class[*b]);
            let differ =
                (a, b) == (class[TRUE], class[FALSE]) || (b, a) == (class[TRUE], class[FALSE]);
            match known[equation] {
                Some(false) if a == b => return None,
                Some(true) if differ => return None,
                None if a == b || differ => {
                    known[equation] = Some(a == b);
                    any = true;
                }
                Some(_) | None => {}
            }
        }
        Some(any)
    }

    /// The class of each term. Terms of one class name the same thing.
    fn classes(&self, known: &[Option<bool>]) -> Vec<usize> {
        let mut class: Vec<usize> = (0..self.terms.len()).collect();
        for ((a, b), known) in self.equations.iter().zip(known) {
            match known {
                Some(true) => merge(&mut class, *a, *b),
                // What is not true is false.
                Some(false) if *a == TRUE => merge(&mut class, FALSE, *b),
                Some(false) | None => false,
            };
        }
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

/// Makes two classes one. Returns whether they were two.
fn merge(class: &mut [usize], a: usize, b: usize) -> bool {
    let (from, to) = (class[a].max(class[b]), class[a].min(class[b]));
    if from != to {
        class.iter_mut().filter(|class| **class == from).for_each(|class| *class = to);
    }
    from != to
}
