//! Checks a proof without a solver.
//!
//! A certificate names the few instances of the hypotheses that contradict the opposite of the goal.
//! The theory alone says what has to be proved, so a wrong certificate proves nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use crate::clauses::Contradiction;
use crate::ground::Ground;
use crate::logic::{Expr, Formula, Signatures, Sort, Substitution};
use crate::obligations::{Obligation, obligations};
use crate::theory::Theory;

/// The committed certificates.
pub const CERTIFICATES: &str = include_str!("../certificates.txt");

/// A certificate: the name of a clause, and a value for each of its variables, for each instance.
pub type Certificate = Vec<(String, Vec<String>)>;

/// What became of an obligation.
#[derive(Clone, Debug)]
pub struct ObligationResult {
    /// The name of the obligation.
    pub name: String,
    /// Why it is not proved.
    pub error: Option<String>,
}

/// Checks every obligation of the theory with these certificates.
#[must_use]
pub fn check_all(theory: &Theory, certificates: &str) -> Vec<ObligationResult> {
    let certificates = read(certificates);
    let mut results = Vec::new();
    for obligation in obligations(theory) {
        let certificate = certificates.get(&obligation.name).ok_or("it has no certificate".into());
        let result = certificate.and_then(|certificate| check(theory, &obligation, certificate));
        results.push(ObligationResult { name: obligation.name, error: result.err() });
    }
    results
}

/// Checks one obligation.
///
/// # Errors
/// Why the certificate does not prove it.
pub fn check(
    theory: &Theory,
    obligation: &Obligation,
    certificate: &Certificate,
) -> Result<(), String> {
    let contradiction = Contradiction::of(obligation, &theory.names.signatures)?;

    let mut ground = Ground::new();
    for clause in contradiction.clauses.values().filter(|clause| clause.variables.is_empty()) {
        ground.add(&clause.body);
    }
    for (name, values) in certificate {
        ground.add(&instance(&contradiction, name, values)?);
    }

    if ground.is_contradictory() { Ok(()) } else { Err("its instances do not prove it".into()) }
}

/// The clause with values for its variables.
fn instance(
    contradiction: &Contradiction,
    name: &str,
    values: &[String],
) -> Result<Formula, String> {
    let clause = contradiction.clauses.get(name);
    let clause = clause.ok_or_else(|| format!("it uses {name}, which is no hypothesis"))?;
    if clause.variables.len() != values.len() {
        return Err(format!("{name} needs {} values", clause.variables.len()));
    }

    let mut substitution = Substitution::new();
    for (variable, text) in clause.variables.iter().zip(values) {
        let term = parse_term(text, &variable.sort, &contradiction.signatures)?;
        substitution.insert(variable.clone(), term);
    }
    Ok(clause.body.with(&substitution))
}

/// Reads a term of this sort, as `f` or `(f a b)`.
fn parse_term(text: &str, sort: &Sort, known: &Signatures) -> Result<Expr, String> {
    // The function and the arguments so far of each open bracket. `open[0]` receives the whole term.
    let mut open: Vec<Vec<Expr>> = vec![Vec::new()];
    let mut heads = Vec::new();

    let spaced = text.replace('(', " ( ").replace(')', " ) ");
    let mut words = spaced.split_whitespace();
    while let Some(word) = words.next() {
        let done = match word {
            "(" => {
                heads.push(words.next().ok_or("a bracket is empty")?.to_owned());
                open.push(Vec::new());
                continue;
            }
            ")" => {
                let arguments = open.pop().unwrap_or_default();
                Expr::Apply(heads.pop().ok_or("a bracket is missing")?, arguments)
            }
            name => Expr::Apply(name.to_owned(), Vec::new()),
        };
        open.last_mut().ok_or("a bracket is missing")?.push(done);
    }

    let [term] = &*open.concat() else { return Err(format!("{text} is not one term")) };
    let actual = term.sort(known)?;
    if actual != *sort {
        return Err(format!("{text} is a {actual} instead of a {sort}"));
    }
    Ok(term.clone())
}

/// Reads certificates: the name of an obligation, and below it an instance a line.
#[must_use]
pub fn read(text: &str) -> BTreeMap<String, Certificate> {
    let mut all: BTreeMap<String, Certificate> = BTreeMap::new();
    let mut obligation = String::new();
    for line in text.lines() {
        match line.strip_prefix("  ") {
            None => {
                obligation = line.to_owned();
                all.entry(obligation.clone()).or_default();
            }
            Some(line) => {
                let (name, values) = line.split_once(' ').unwrap_or((line, ""));
                let instance = (name.to_owned(), split_terms(values));
                all.entry(obligation.clone()).or_default().push(instance);
            }
        }
    }
    all
}

/// The terms of a line. Spaces inside brackets do not separate terms.
fn split_terms(text: &str) -> Vec<String> {
    let mut parts = Vec::new();
    let mut depth = 0;
    for word in text.split_whitespace() {
        match parts.last_mut() {
            Some(last) if depth > 0 => *last = format!("{last} {word}"),
            _ => parts.push(word.to_owned()),
        }
        depth += word.matches('(').count();
        depth -= word.matches(')').count().min(depth);
    }
    parts
}

/// The obligation for a solver, in the format SMT-LIB 2. The variables are named after their clause
/// and their position, such as `V3_0`, and comments name the clauses.
///
/// # Errors
/// If a name has two meanings.
pub fn for_solver(theory: &Theory, obligation: &Obligation) -> Result<String, String> {
    let Contradiction { clauses, signatures } =
        Contradiction::of(obligation, &theory.names.signatures)?;

    let mut text = String::from("(set-logic UF)\n");
    let sorts: BTreeSet<&Sort> = theory.names.letters.values().collect();
    let index = "Index".to_owned();
    for sort in sorts.into_iter().chain([&index]) {
        let _ = writeln!(text, "(declare-sort {sort} 0)");
    }

    for (name, signature) in &signatures {
        let value = signature.value.as_deref().unwrap_or("Bool");
        let _ = writeln!(text, "(declare-fun {name} ({}) {value})", signature.arguments.join(" "));
    }

    for (number, (name, clause)) in clauses.iter().enumerate() {
        let mut renaming = Substitution::new();
        let mut bound = String::new();
        for (i, variable) in clause.variables.iter().enumerate() {
            let name = format!("V{number}_{i}");
            let _ = write!(bound, "({name} {})", variable.sort);
            renaming.insert(variable.clone(), Expr::Apply(name, Vec::new()));
        }

        let body = to_smt(&clause.body.with(&renaming));
        let assertion =
            if clause.variables.is_empty() { body } else { format!("(forall ({bound}) {body})") };
        let _ = writeln!(text, "; {number} {name}\n(assert {assertion})");
    }
    Ok(text + "(check-sat)\n")
}

fn to_smt(formula: &Formula) -> String {
    let all = |all: &[Formula]| all.iter().map(to_smt).collect::<Vec<_>>().join(" ");
    match formula {
        Formula::Holds(name, arguments) => Expr::Apply(name.clone(), arguments.clone()).to_string(),
        Formula::Equal(a, b) => format!("(= {a} {b})"),
        Formula::Not(inner) => format!("(not {})", to_smt(inner)),
        Formula::And(parts) if parts.is_empty() => "true".into(),
        Formula::Or(parts) if parts.is_empty() => "false".into(),
        Formula::And(parts) => format!("(and {})", all(parts)),
        Formula::Or(parts) => format!("(or {})", all(parts)),
        Formula::All(_, inner) | Formula::Some(_, inner) => to_smt(inner),
    }
}
