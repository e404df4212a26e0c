//! Evaluates formulas over finitely many things.

use crate::logic::{Expr, Formula, Signatures, Sort, Variable};

/// A thing: its number among the things of its sort, from 0.
pub type Thing = usize;

/// What the names in formulas mean.
pub trait Meaning {
    /// The number of things of this sort.
    fn things(&self, sort: &str) -> usize;
    /// The value of a function, or 1 if a relation holds and 0 if not. Functions and relations have
    /// numbers, in the order of their names.
    fn value(&self, symbol: usize, arguments: &[Thing]) -> Thing;
}

/// A term that is quick to evaluate.
#[derive(Clone, Debug)]
pub enum CompiledExpr {
    /// The variable with this number.
    Variable(usize),
    /// The function with this number.
    Apply(usize, Vec<CompiledExpr>),
}

/// A formula that is quick to evaluate.
#[derive(Clone, Debug)]
pub enum CompiledFormula {
    /// A relation holds.
    Holds(usize, Vec<CompiledExpr>),
    /// Both name the same thing.
    Equal(CompiledExpr, CompiledExpr),
    /// It does not hold.
    Not(Box<CompiledFormula>),
    /// All hold.
    And(Vec<CompiledFormula>),
    /// Some values of the variables pass.
    Some(ValueSearch),
}

/// A search for values of variables.
#[derive(Clone, Debug, Default)]
pub struct ValueSearch {
    levels: Vec<SearchLevel>,
    /// The tests that need none of the variables.
    first: Vec<CompiledFormula>,
}

/// One variable of a search.
#[derive(Clone, Debug)]
struct SearchLevel {
    variable: usize,
    sort: Sort,
    /// The tests that need this variable, and no later one.
    tests: Vec<CompiledFormula>,
}

/// Numbers variables and symbols.
pub struct Compiler<'k> {
    signatures: &'k Signatures,
    variables: Vec<Variable>,
}

impl<'k> Compiler<'k> {
    /// With these functions and relations.
    #[must_use]
    pub fn new(signatures: &'k Signatures) -> Compiler<'k> {
        Compiler { signatures, variables: Vec::new() }
    }

    /// The number of variables so far.
    #[must_use]
    pub fn variables(&self) -> usize {
        self.variables.len()
    }

    /// The number of a variable.
    pub fn variable(&mut self, variable: &Variable) -> usize {
        let known = self.variables.iter().position(|known| known == variable);
        known.unwrap_or_else(|| {
            self.variables.push(variable.clone());
            self.variables.len() - 1
        })
    }

    /// The number of a function or relation.
    #[must_use]
    pub fn symbol(&self, name: &str) -> usize {
        self.signatures.keys().position(|known| known == name).unwrap_or(usize::MAX)
    }

    /// Prepares a term.
    pub fn term(&mut self, term: &Expr) -> CompiledExpr {
        match term {
            Expr::Variable(variable) => CompiledExpr::Variable(self.variable(variable)),
            Expr::Apply(name, arguments) => CompiledExpr::Apply(
                self.symbol(name),
                arguments.iter().map(|t| self.term(t)).collect(),
            ),
            Expr::If(..) => unreachable!("only the state after a step needs an if"),
        }
    }

    /// Prepares a formula.
    pub fn formula(&mut self, formula: &Formula) -> CompiledFormula {
        match formula {
            Formula::Holds(name, arguments) => CompiledFormula::Holds(
                self.symbol(name),
                arguments.iter().map(|t| self.term(t)).collect(),
            ),
            Formula::Equal(a, b) => CompiledFormula::Equal(self.term(a), self.term(b)),
            Formula::Not(inner) => self.formula(inner).negated(),
            Formula::And(all) => {
                CompiledFormula::And(all.iter().map(|one| self.formula(one)).collect())
            }
            Formula::Or(all) => {
                let each_fails = all.iter().map(|one| self.formula(one).negated()).collect();
                CompiledFormula::And(each_fails).negated()
            }
            Formula::Some(bound, inner) => {
                CompiledFormula::Some(self.search(bound, &[(inner, true)]))
            }
            Formula::All(bound, inner) => {
                let counterexample = self.search(bound, &[(inner, false)]);
                CompiledFormula::Some(counterexample).negated()
            }
        }
    }

    /// Prepares a search for values with which each formula holds, or does not.
    pub fn search(&mut self, variables: &[Variable], formulas: &[(&Formula, bool)]) -> ValueSearch {
        let mut parts = Vec::new();
        for (formula, positive) in formulas {
            conjuncts(formula, *positive, &mut parts);
        }

        let mut search = ValueSearch::default();
        for variable in variables {
            search.levels.push(SearchLevel {
                variable: self.variable(variable),
                sort: variable.sort.clone(),
                tests: Vec::new(),
            });
        }

        // Each test runs as soon as its last variable has a value, which prunes the search early.
        for (part, positive) in parts {
            let mut free = Vec::new();
            part.free(&mut Vec::new(), &mut free);
            let test = self.formula(part);
            let test = if positive { test } else { test.negated() };
            match variables.iter().rposition(|variable| free.contains(variable)) {
                Some(last) => search.levels[last].tests.push(test),
                None => search.first.push(test),
            }
        }
        search
    }
}

/// Splits a formula, or its negation, into parts that must all hold.
fn conjuncts<'f>(formula: &'f Formula, positive: bool, parts: &mut Vec<(&'f Formula, bool)>) {
    match (formula, positive) {
        (Formula::Not(inner), _) => conjuncts(inner, !positive, parts),
        (Formula::And(all), true) | (Formula::Or(all), false) => {
            all.iter().for_each(|one| conjuncts(one, positive, parts));
        }
        _ => parts.push((formula, positive)),
    }
}

impl CompiledExpr {
    /// The thing that the term names. `values` are those of the variables.
    pub fn thing(&self, values: &[Thing], meaning: &impl Meaning) -> Thing {
        match self {
            CompiledExpr::Variable(variable) => values[*variable],
            CompiledExpr::Apply(symbol, arguments) => applied(*symbol, arguments, values, meaning),
        }
    }
}

/// No function or relation has more arguments.
const MOST_ARGUMENTS: usize = 4;

fn applied(
    symbol: usize,
    terms: &[CompiledExpr],
    values: &[Thing],
    meaning: &impl Meaning,
) -> Thing {
    let mut things = [0; MOST_ARGUMENTS];
    for (thing, term) in things.iter_mut().zip(terms) {
        *thing = term.thing(values, meaning);
    }
    meaning.value(symbol, &things[..terms.len()])
}

impl CompiledFormula {
    /// Whether the formula holds. `values` has room for all variables.
    pub fn holds(&self, values: &mut [Thing], meaning: &impl Meaning) -> bool {
        match self {
            CompiledFormula::Holds(symbol, terms) => applied(*symbol, terms, values, meaning) == 1,
            CompiledFormula::Equal(a, b) => a.thing(values, meaning) == b.thing(values, meaning),
            CompiledFormula::Not(inner) => !inner.holds(values, meaning),
            CompiledFormula::And(all) => all.iter().all(|one| one.holds(values, meaning)),
            CompiledFormula::Some(search) => search.find(values, meaning, &mut |_, _| 0),
        }
    }

    fn negated(self) -> CompiledFormula {
        CompiledFormula::Not(Box::new(self))
    }
}

impl ValueSearch {
    /// Finds values with which all tests pass, and leaves them in `values`. It tries the things of
    /// each variable from the one that `from` chooses downwards.
    pub fn find(
        &self,
        values: &mut [Thing],
        meaning: &impl Meaning,
        from: &mut dyn FnMut(&str, usize) -> Thing,
    ) -> bool {
        self.first.iter().all(|test| test.holds(values, meaning))
            && self.at_level(0, values, meaning, from)
    }

    fn at_level(
        &self,
        level: usize,
        values: &mut [Thing],
        meaning: &impl Meaning,
        from: &mut dyn FnMut(&str, usize) -> Thing,
    ) -> bool {
        let Some(SearchLevel { variable, sort, tests }) = self.levels.get(level) else {
            return true;
        };
        let number = meaning.things(sort);
        let start = from(sort, number);
        (0..number).any(|i| {
            values[*variable] = (start + number - i) % number;
            tests.iter().all(|test| test.holds(values, meaning))
                && self.at_level(level + 1, values, meaning, from)
        })
    }
}
