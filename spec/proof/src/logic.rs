//! Terms and formulas of first-order logic with sorts.

use std::collections::BTreeMap;
use std::fmt;

/// A sort: the kind of thing that a term names, such as a server or a log.
pub type Sort = String;

/// A variable, or a fixed but unknown thing such as the parameter of a step.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Variable {
    /// Its name.
    pub name: String,
    /// The kind of thing that it names.
    pub sort: Sort,
}

/// Something that names a thing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Expr {
    /// A variable.
    Variable(Variable),
    /// A function of other terms. A constant is a function of none.
    Apply(String, Vec<Expr>),
    /// The first term if the formula holds, otherwise the second.
    If(Box<Formula>, Box<Expr>, Box<Expr>),
}

/// Something that holds or not.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Formula {
    /// A relation holds between these terms.
    Holds(String, Vec<Expr>),
    /// Both terms name the same thing.
    Equal(Expr, Expr),
    /// The formula does not hold.
    Not(Box<Formula>),
    /// All of these hold. With none of them, this is "true".
    And(Vec<Formula>),
    /// At least one of these holds. With none of them, this is "false".
    Or(Vec<Formula>),
    /// It holds for all values of the variables.
    All(Vec<Variable>, Box<Formula>),
    /// It holds for some values of the variables.
    Some(Vec<Variable>, Box<Formula>),
}

/// What a function or a relation is applied to, and what it returns.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Signature {
    /// The sorts of its arguments.
    pub arguments: Vec<Sort>,
    /// The sort of its value. None for a relation.
    pub value: Option<Sort>,
}

/// The functions and relations that formulas may use, by name.
pub type Signatures = BTreeMap<String, Signature>;

/// New terms for variables.
pub type Substitution = BTreeMap<Variable, Expr>;

impl Expr {
    /// The sort of the term, if each function in it is known and has arguments of the right sorts.
    ///
    /// # Errors
    /// What is wrong.
    pub fn sort(&self, known: &Signatures) -> Result<Sort, String> {
        match self {
            Expr::Variable(variable) => Ok(variable.sort.clone()),
            Expr::Apply(name, arguments) => match check(name, arguments, known)? {
                Some(sort) => Ok(sort.clone()),
                None => Err(format!("{name} is a relation, not a function")),
            },
            Expr::If(condition, yes, no) => {
                condition.check(known)?;
                same_sort(yes, no, known)
            }
        }
    }

    /// The term with other terms in place of variables.
    #[must_use]
    pub fn with(&self, new: &Substitution) -> Expr {
        match self {
            Expr::Variable(variable) => new.get(variable).unwrap_or(self).clone(),
            Expr::Apply(name, arguments) => {
                Expr::Apply(name.clone(), arguments.iter().map(|term| term.with(new)).collect())
            }
            Expr::If(condition, yes, no) => Expr::If(
                Box::new(condition.with(new)),
                Box::new(yes.with(new)),
                Box::new(no.with(new)),
            ),
        }
    }
}

impl Formula {
    /// The formula that always holds.
    pub const TRUE: Formula = Formula::And(Vec::new());
    /// The formula that never holds.
    pub const FALSE: Formula = Formula::Or(Vec::new());

    /// If this holds, so does `then`.
    #[must_use]
    pub fn implies(self, then: Formula) -> Formula {
        Formula::Or(vec![self.not(), then])
    }

    /// This does not hold.
    #[must_use]
    #[allow(clippy::should_implement_trait, reason = "it reads as the operators beside it")]
    pub fn not(self) -> Formula {
        Formula::Not(Box::new(self))
    }

    /// The formula under "for all", for each free variable that is not among `fixed`.
    #[must_use]
    pub fn closed(self, fixed: &[Variable]) -> Formula {
        let mut free = Vec::new();
        self.free(&mut Vec::new(), &mut free);
        free.retain(|variable| !fixed.contains(variable));
        if free.is_empty() { self } else { Formula::All(free, Box::new(self)) }
    }

    /// Adds the free variables to `found`, in the order of their first use.
    pub fn free(&self, bound: &mut Vec<Variable>, found: &mut Vec<Variable>) {
        match self {
            Formula::Holds(_, terms) => terms.iter().for_each(|term| free_in(term, bound, found)),
            Formula::Equal(a, b) => [a, b].into_iter().for_each(|term| free_in(term, bound, found)),
            Formula::Not(inner) => inner.free(bound, found),
            Formula::And(all) | Formula::Or(all) => all.iter().for_each(|f| f.free(bound, found)),
            Formula::All(variables, inner) | Formula::Some(variables, inner) => {
                let outside = bound.len();
                bound.extend(variables.iter().cloned());
                inner.free(bound, found);
                bound.truncate(outside);
            }
        }
    }

    /// Whether each function and relation is known and has arguments of the right sorts.
    ///
    /// # Errors
    /// What is wrong.
    pub fn check(&self, known: &Signatures) -> Result<(), String> {
        match self {
            Formula::Holds(name, arguments) => match check(name, arguments, known)? {
                None => Ok(()),
                Some(_) => Err(format!("{name} is a function, not a relation")),
            },
            Formula::Equal(a, b) => same_sort(a, b, known).map(|_| ()),
            Formula::Not(inner) | Formula::All(_, inner) | Formula::Some(_, inner) => {
                inner.check(known)
            }
            Formula::And(all) | Formula::Or(all) => all.iter().try_for_each(|f| f.check(known)),
        }
    }

    /// The formula with other terms in place of free variables. No variable that the new terms
    /// contain may be bound inside.
    #[must_use]
    pub fn with(&self, new: &Substitution) -> Formula {
        let terms = |terms: &[Expr]| terms.iter().map(|term| term.with(new)).collect();
        let all = |all: &[Formula]| all.iter().map(|formula| formula.with(new)).collect();
        match self {
            Formula::Holds(name, arguments) => Formula::Holds(name.clone(), terms(arguments)),
            Formula::Equal(a, b) => Formula::Equal(a.with(new), b.with(new)),
            Formula::Not(inner) => inner.with(new).not(),
            Formula::And(parts) => Formula::And(all(parts)),
            Formula::Or(parts) => Formula::Or(all(parts)),
            Formula::All(bound, inner) => {
                Formula::All(bound.clone(), inner.with_except(new, bound))
            }
            Formula::Some(bound, inner) => {
                Formula::Some(bound.clone(), inner.with_except(new, bound))
            }
        }
    }

    /// Substitutes in the body of a quantifier, whose own variables stay.
    fn with_except(&self, new: &Substitution, bound: &[Variable]) -> Box<Formula> {
        let mut free = new.clone();
        free.retain(|variable, _| !bound.contains(variable));
        Box::new(self.with(&free))
    }
}

fn free_in(term: &Expr, bound: &mut Vec<Variable>, found: &mut Vec<Variable>) {
    match term {
        Expr::Variable(variable) => {
            if !bound.contains(variable) && !found.contains(variable) {
                found.push(variable.clone());
            }
        }
        Expr::Apply(_, arguments) => arguments.iter().for_each(|term| free_in(term, bound, found)),
        Expr::If(condition, yes, no) => {
            condition.free(bound, found);
            free_in(yes, bound, found);
            free_in(no, bound, found);
        }
    }
}

/// The sort of the value, if the arguments have the right sorts. None for a relation.
fn check<'k>(
    name: &str,
    arguments: &[Expr],
    known: &'k Signatures,
) -> Result<Option<&'k Sort>, String> {
    let signature = known.get(name).ok_or_else(|| format!("nothing is named {name}"))?;
    let has = arguments.len();
    let needs = signature.arguments.len();
    if has != needs {
        return Err(format!("{name} has {needs} arguments, not {has}"));
    }

    for (argument, expected) in arguments.iter().zip(&signature.arguments) {
        let sort = argument.sort(known)?;
        if sort != *expected {
            return Err(format!(
                "{name} is applied to a {sort}, {argument}, instead of a {expected}"
            ));
        }
    }
    Ok(signature.value.as_ref())
}

fn same_sort(a: &Expr, b: &Expr, known: &Signatures) -> Result<Sort, String> {
    let of_a = a.sort(known)?;
    let of_b = b.sort(known)?;
    if of_a == of_b { Ok(of_a) } else { Err(format!("{a} is a {of_a}, but {b} is a {of_b}")) }
}

impl fmt::Display for Variable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Display for Expr {
    /// As certificates write it: `f` or `(f a b)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Expr::Variable(variable) => write!(f, "{variable}"),
            Expr::Apply(name, arguments) if arguments.is_empty() => f.write_str(name),
            Expr::Apply(name, arguments) => {
                write!(f, "({name}")?;
                arguments.iter().try_for_each(|argument| write!(f, " {argument}"))?;
                f.write_str(")")
            }
            Expr::If(_, yes, no) => write!(f, "(if … {yes} {no})"),
        }
    }
}
