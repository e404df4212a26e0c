//! The abstract machine, its invariant and the outline of the proof, as the page tells them.

use crate::logic::{Expr, Formula, Signature, Substitution, Variable};
use crate::reader::{Free, Scope, Vocabulary, order, words};

/// The page that explains the proof. The blocks marked `proof` are its formal text.
pub const PAGE: &str = include_str!("../README.md");

/// Each line of the page that stands for a file of invariants and lemmas, with that file's text.
const INCLUDED: [(&str, &str); 3] = [
    ("include invariants/log.proof", include_str!("../invariants/log.proof")),
    ("include invariants/leases.proof", include_str!("../invariants/leases.proof")),
    ("include invariants/pre-votes.proof", include_str!("../invariants/pre-votes.proof")),
];

/// A formula with a name.
#[derive(Clone, Debug)]
pub struct Named {
    /// Its name.
    pub name: String,
    /// What it says, in words.
    pub about: String,
    /// What it says.
    pub formula: Formula,
}

impl Named {
    /// All lines of the item hold, each for all values of its variables.
    fn read(names: &mut Vocabulary, name: &str, item: &Item) -> Result<Named, String> {
        let mut all = Vec::new();
        for line in &item.lines {
            all.push(names.formula(line, &mut Scope::new(), Free::Bind)?.closed(&[]));
        }
        let formula = if all.len() == 1 { all.remove(0) } else { Formula::And(all) };
        Ok(Named { name: name.to_owned(), about: item.about.clone(), formula })
    }
}

/// A step of the abstract machine.
#[derive(Clone, Debug)]
pub struct MachineStep {
    /// Its name.
    pub name: String,
    /// What happens, in words.
    pub about: String,
    /// What must hold before it.
    pub conditions: Vec<Precondition>,
    /// What it changes.
    pub changes: Vec<Update>,
}

/// What must hold before a step.
#[derive(Clone, Debug)]
pub struct Precondition {
    /// The function of the specification that enforces it. None if it only says what the step is.
    pub guard: Option<String>,
    /// What must hold.
    pub formula: Formula,
}

/// What a step changes. Everything else stays.
#[derive(Clone, Debug)]
pub enum Update {
    /// The function has this value for these arguments from now on.
    Value(String, Vec<Expr>, Expr),
    /// The relation also holds for these arguments from now on, for all values of the variables for
    /// which the formula holds now.
    Holds(String, Vec<Expr>, Vec<Variable>, Formula),
}

/// A consequence that the proof needs on its way.
#[derive(Clone, Debug)]
pub struct Lemma {
    /// Its name.
    pub name: String,
    /// What it says, in words.
    pub about: String,
    /// The step before which it holds. None if it follows from the invariant alone.
    pub step: Option<String>,
    /// The variables that it is about.
    pub variables: Vec<Variable>,
    /// Whether it is proved by induction on its variable.
    pub by_induction: bool,
    /// What it assumes.
    pub given: Formula,
    /// What follows.
    pub show: Formula,
    /// The instances of earlier lemmas that its proof uses.
    pub uses: Vec<Formula>,
    /// The intermediate results of its proof, in order.
    pub so: Vec<Formula>,
}

impl Lemma {
    /// What the lemma says of these variables.
    #[must_use]
    pub fn statement(&self) -> Formula {
        self.given.clone().implies(self.show.clone())
    }
}

/// All that the proof consists of, but for the proof itself.
#[derive(Clone, Debug, Default)]
pub struct Theory {
    /// The names that formulas may use.
    pub names: Vocabulary,
    /// What is so in every run, and never changes.
    pub axioms: Vec<Named>,
    /// What holds in the beginning.
    pub initial: Vec<Named>,
    /// The steps.
    pub steps: Vec<MachineStep>,
    /// What always holds.
    pub invariant: Vec<Named>,
    /// Consequences on the way.
    pub lemmas: Vec<Lemma>,
    /// What is proved in the end.
    pub theorems: Vec<Named>,
    /// What the proof takes for granted. The checker knows only the words.
    pub assumptions: Vec<Named>,
}

/// An item of the text: its heading, its comment, and its other lines.
struct Item {
    heading: String,
    about: String,
    lines: Vec<String>,
}

impl Theory {
    /// Reads the page.
    ///
    /// # Errors
    /// What is wrong, and where.
    pub fn read(page: &str) -> Result<Theory, String> {
        let mut theory = Theory::default();
        let whole =
            INCLUDED.iter().fold(page.to_owned(), |page, (line, text)| page.replace(line, text));
        let mut items = items(&whole);

        // The page may use names before it declares them.
        let declares = ["sort", "function", "relation", "define"];
        let rank = |item: &Item| {
            let kind = item.heading.split(' ').next();
            declares.iter().position(|known| Some(*known) == kind).unwrap_or(declares.len())
        };
        items.sort_by_key(rank);

        for item in items {
            theory.add(&item).map_err(|error| format!("{}: {error}", item.heading))?;
        }
        Ok(theory)
    }

    /// The theory without a guard, in all steps, or without an axiom.
    #[must_use]
    pub fn without(&self, guard: &str) -> Theory {
        let mut theory = self.clone();
        theory.axioms.retain(|axiom| axiom.name != guard);
        for step in &mut theory.steps {
            step.conditions.retain(|condition| condition.guard.as_deref() != Some(guard));
        }
        theory
    }

    /// The names of the guards, each once.
    #[must_use]
    pub fn guards(&self) -> Vec<&str> {
        let conditions = self.steps.iter().flat_map(|step| &step.conditions);
        let mut guards: Vec<&str> = Vec::new();
        for guard in conditions.filter_map(|condition| condition.guard.as_deref()) {
            if !guards.contains(&guard) {
                guards.push(guard);
            }
        }
        guards
    }

    /// The lemmas that hold before this step.
    pub(crate) fn lemmas_of(&self, step: &MachineStep) -> impl Iterator<Item = &Lemma> {
        self.lemmas.iter().filter(|lemma| lemma.step.as_deref() == Some(&step.name))
    }

    fn add(&mut self, item: &Item) -> Result<(), String> {
        let (kind, rest) = item.heading.split_once(' ').unwrap_or((&item.heading, ""));

        match kind {
            "sort" => self.declare_sort(rest),
            "function" | "relation" => self.declare(rest)?,
            "define" => self.define(rest, &item.lines)?,
            "axiom" => self.axioms.push(Named::read(&mut self.names, rest, item)?),
            "initially" => self.initial.push(Named::read(&mut self.names, rest, item)?),
            "invariant" => self.invariant.push(Named::read(&mut self.names, rest, item)?),
            "theorem" => self.theorems.push(Named::read(&mut self.names, rest, item)?),
            "assume" => self.assumptions.push(Named::read(&mut self.names, rest, item)?),
            "step" => {
                let step = self.step(rest, item)?;
                self.steps.push(step);
            }
            "lemma" => {
                let lemma = self.lemma(rest, item)?;
                self.lemmas.push(lemma);
            }
            _ => return Err(format!("{kind} is no kind of item")),
        }
        Ok(())
    }

    /// `Term: t u` declares a sort, the order of its things, and the letters of its variables.
    fn declare_sort(&mut self, text: &str) {
        let (sort, letters) = text.split_once(':').unwrap_or((text, ""));
        let signature = Signature { arguments: vec![sort.into(), sort.into()], value: None };
        self.names.signatures.insert(order(sort), signature);
        let letters = letters.split_whitespace().map(|letter| (letter.to_owned(), sort.to_owned()));
        self.names.letters.extend(letters);
    }

    /// `last(Log): Term` declares a function, and without a value a relation.
    fn declare(&mut self, text: &str) -> Result<(), String> {
        let (head, value) = split_optional(text, ":");
        let (name, arguments) = head.trim_end_matches(')').split_once('(').unwrap_or((head, ""));
        let sorts = arguments.split(',').map(str::trim).filter(|sort| !sort.is_empty());
        let arguments: Vec<String> = sorts.map(str::to_owned).collect();
        let value = value.map(|sort| sort.trim().to_owned());

        for sort in arguments.iter().chain(&value) {
            if !self.names.signatures.contains_key(&order(sort)) {
                return Err(format!("{sort} is no sort"));
            }
        }

        let signature = Signature { arguments, value };
        match self.names.signatures.insert(name.to_owned(), signature) {
            None => Ok(()),
            Some(_) => Err("it is declared twice".into()),
        }
    }

    fn define(&mut self, head: &str, lines: &[String]) -> Result<(), String> {
        let (name, parameters) = with_parameters(head)?;
        let text = words(&lines.join(" "));
        self.names.definitions.insert(name, (parameters, text));
        Ok(())
    }

    fn step(&mut self, name: &str, item: &Item) -> Result<MachineStep, String> {
        let mut conditions = Vec::new();
        let mut changes = Vec::new();
        for line in &item.lines {
            let (word, rest) = line.split_once(' ').ok_or("a line has one word")?;
            match word {
                "when" => {
                    let formula = self.names.formula(rest, &mut Scope::new(), Free::Keep)?;
                    conditions.push(Precondition { guard: None, formula });
                }
                "guard" => {
                    let (guard, rest) = rest.split_once(':').ok_or("a guard has no name")?;
                    let formula = self.names.formula(rest, &mut Scope::new(), Free::Keep)?;
                    conditions.push(Precondition { guard: Some(guard.to_owned()), formula });
                }
                "set" => changes.push(self.change(rest)?),
                _ => return Err(format!("{word} begins no line of a step")),
            }
        }
        Ok(MachineStep { name: name.to_owned(), about: item.about.clone(), conditions, changes })
    }

    /// `f(x) := y`, `r(x)`, or `r(x, y) for y: …`.
    fn change(&mut self, text: &str) -> Result<Update, String> {
        let known = self.names.signatures.clone();
        if let Some((left, right)) = text.split_once(":=") {
            let left = self.names.term(left, &mut Scope::new(), Free::Keep)?;
            let right = self.names.term(right, &mut Scope::new(), Free::Keep)?;
            if left.sort(&known)? != right.sort(&known)? {
                return Err(format!("{left} and {right} are of different sorts"));
            }
            let Expr::Apply(name, at) = left else {
                return Err("only functions change".into());
            };
            return Ok(Update::Value(name, at, right));
        }

        let (atom, condition) = text.split_once(" for ").unwrap_or((text, ""));
        let mut scope = Scope::new();
        let mut bound = Vec::new();
        let mut formula = Formula::TRUE;
        if let Some((letter, condition)) = condition.split_once(':') {
            let variable = self.names.fresh(letter.trim())?;
            scope.push((letter.trim().to_owned(), Expr::Variable(variable.clone())));
            bound.push(variable);
            formula = self.names.formula(condition, &mut scope, Free::Keep)?;
        }

        match self.names.formula(atom, &mut scope, Free::Keep)? {
            Formula::Holds(name, at) => Ok(Update::Holds(name, at, bound, formula)),
            _ => Err(format!("{atom} is no relation")),
        }
    }

    /// The heading is `name(x, y)`, perhaps with ` in step` and ` by induction`.
    fn lemma(&mut self, head: &str, item: &Item) -> Result<Lemma, String> {
        let by_induction = head.ends_with(" by induction");
        let head = head.strip_suffix(" by induction").unwrap_or(head);
        let (head, step) = split_optional(head, " in ");
        let step = step.map(str::to_owned);
        let (name, parameters) = with_parameters(head)?;

        let mut scope = Scope::new();
        let mut variables = Vec::new();
        for parameter in &parameters {
            let variable = self.names.fresh(parameter)?;
            scope.push((parameter.clone(), Expr::Variable(variable.clone())));
            variables.push(variable);
        }

        if by_induction && variables.len() != 1 {
            return Err("an induction is on one variable".into());
        }

        // Only the lemma of a step may have free variables: the step's parameters.
        let free = if step.is_some() { Free::Keep } else { Free::Refuse };
        let mut given = Vec::new();
        let mut show = None;
        let mut uses = Vec::new();
        let mut so = Vec::new();
        for line in &item.lines {
            let (word, rest) = line.split_once(' ').ok_or("a line has one word")?;
            if word == "use" {
                uses.push(self.lemma_instance(rest, &mut scope, free)?);
                continue;
            }
            let formula = self.names.formula(rest, &mut scope, free)?;
            match word {
                "given" => given.push(formula),
                "show" => show = Some(formula),
                "so" => so.push(formula),
                _ => return Err(format!("{word} begins no line of a lemma")),
            }
        }

        let given = Formula::And(given);
        let show = show.ok_or("it shows nothing")?;
        let about = item.about.clone();
        Ok(Lemma { name, about, step, variables, by_induction, given, show, uses, so })
    }

    /// What an earlier lemma says of these terms.
    fn lemma_instance(
        &mut self,
        text: &str,
        scope: &mut Scope,
        free: Free,
    ) -> Result<Formula, String> {
        let (name, arguments) = text.split_once('(').ok_or("the lemma has no arguments")?;
        let lemma = self.lemmas.iter().find(|lemma| lemma.name == name && lemma.step.is_none());
        let lemma = lemma.ok_or_else(|| format!("no earlier lemma is named {name}"))?.clone();

        let terms = split_arguments(arguments.strip_suffix(')').ok_or("a bracket is missing")?);
        if terms.len() != lemma.variables.len() {
            return Err(format!("{name} is about {} things", lemma.variables.len()));
        }

        let mut new = Substitution::new();
        for (variable, text) in lemma.variables.iter().zip(terms) {
            let term = self.names.term(&text, scope, free)?;
            if term.sort(&self.names.signatures)? != variable.sort {
                return Err(format!("{term} is no {}", variable.sort));
            }
            new.insert(variable.clone(), term);
        }
        Ok(lemma.statement().with(&new))
    }
}

/// The text before the separator, and the text after it if there is a separator.
fn split_optional<'t>(text: &'t str, separator: &str) -> (&'t str, Option<&'t str>) {
    match text.split_once(separator) {
        Some((before, after)) => (before, Some(after)),
        None => (text, None),
    }
}

/// `name(a, b)` as a name and its parameters.
fn with_parameters(head: &str) -> Result<(String, Vec<String>), String> {
    let Some((name, rest)) = head.split_once('(') else { return Ok((head.to_owned(), Vec::new())) };
    let parameters = rest.strip_suffix(')').ok_or("a bracket is missing")?;
    Ok((name.to_owned(), parameters.split(',').map(|one| one.trim().to_owned()).collect()))
}

/// The parts between the commas that are in no bracket.
fn split_arguments(text: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut depth = 0;
    for c in text.chars() {
        depth += i32::from(c == '(') - i32::from(c == ')');
        match parts.last_mut() {
            Some(part) if c != ',' || depth > 0 => part.push(c),
            _ => parts.push(String::new()),
        }
    }
    parts
}

/// The items in the blocks marked `proof`. Lines that are indented deeper continue the line before.
fn items(page: &str) -> Vec<Item> {
    let mut items: Vec<Item> = Vec::new();
    let mut inside = false;
    for line in page.lines() {
        if line.starts_with("```") {
            inside = line == "```proof";
            continue;
        }
        let text = line.trim();
        if !inside || text.is_empty() {
            continue;
        }

        // A line without indentation is the heading of a new item.
        let depth = line.len() - line.trim_start().len();
        let Some(item) = items.last_mut().filter(|_| depth > 0) else {
            let heading = text.split(" --").next().unwrap_or(text).trim().to_owned();
            items.push(Item { heading, about: String::new(), lines: Vec::new() });
            continue;
        };

        if let Some(comment) = text.strip_prefix("--") {
            item.about = format!("{} {}", item.about, comment.trim()).trim().to_owned();
        } else if depth > 2
            && let Some(last) = item.lines.last_mut()
        {
            *last = format!("{last} {text}");
        } else {
            item.lines.push(text.to_owned());
        }
    }
    items
}
