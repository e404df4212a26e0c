//! Reads formulas as the page writes them, and checks their sorts.

use std::collections::BTreeMap;

use crate::logic::{Expr, Formula, Signature, Signatures, Sort, Variable};

/// What the names in a formula stand for.
#[derive(Clone, Debug, Default)]
pub struct Vocabulary {
    /// The functions and relations.
    pub signatures: Signatures,
    /// The sort of each letter that may name a variable.
    pub letters: BTreeMap<String, Sort>,
    /// Each definition's parameters and text.
    pub definitions: BTreeMap<String, (Vec<String>, Vec<String>)>,
    /// How many variables have been bound. Each gets a name of its own, so that none is captured.
    bound: usize,
}

/// What a name stands for that no signature declares.
pub type Scope = Vec<(String, Expr)>;

/// What to do with a variable that nothing binds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Free {
    /// Bind it: the formula is about all its values.
    Bind,
    /// Keep its name: it is a parameter of a step.
    Keep,
    /// Refuse it.
    Refuse,
}

/// The name of the order of a sort, `a <= b`.
#[must_use]
pub fn order(sort: &str) -> String {
    format!("le.{sort}")
}

/// The words of a text. Signs are words too.
#[must_use]
pub fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut before = ' ';
    for c in text.chars() {
        let continues_name = is_in_name(before) && is_in_name(c);
        let continues_sign = matches!(before, '<' | '!') && c == '=';
        match words.last_mut() {
            Some(last) if continues_name || continues_sign => last.push(c),
            _ if !c.is_whitespace() => words.push(c.to_string()),
            _ => {}
        }
        before = c;
    }
    words
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '.')
}

impl Vocabulary {
    /// A variable that no other has the name of.
    pub fn fresh(&mut self, letter: &str) -> Result<Variable, String> {
        let sort = self.sort_of(letter)?;
        self.bound += 1;
        Ok(Variable { name: format!("{letter}.{}", self.bound), sort })
    }

    /// The sort of a variable's letter.
    pub fn sort_of(&self, letter: &str) -> Result<Sort, String> {
        let sort = self.letters.get(letter);
        sort.cloned().ok_or_else(|| format!("{letter} is neither declared nor a variable"))
    }

    /// Reads a formula. Names that `scope` binds stand for its terms, and it keeps what the formula
    /// binds at the top.
    ///
    /// # Errors
    /// What is wrong, a sort for example.
    pub fn formula(
        &mut self,
        text: &str,
        scope: &mut Scope,
        free: Free,
    ) -> Result<Formula, String> {
        self.whole(&words(text), scope, free)
    }

    fn whole(&mut self, text: &[String], scope: &mut Scope, free: Free) -> Result<Formula, String> {
        let mut reader = FormulaParser { names: self, text, scope, inner: Scope::new(), free };
        let formula = reader.formula()?;
        if let Some(word) = reader.text.first() {
            return Err(format!("unexpected {word}"));
        }
        formula.check(&self.signatures)?;
        Ok(formula)
    }

    /// Reads a term.
    ///
    /// # Errors
    /// What is wrong, a sort for example.
    pub fn term(&mut self, text: &str, scope: &mut Scope, free: Free) -> Result<Expr, String> {
        let text = words(text);
        let mut reader =
            FormulaParser { names: self, text: &text, scope, inner: Scope::new(), free };
        let term = reader.term()?;
        if let Some(word) = reader.text.first() {
            return Err(format!("unexpected {word}"));
        }
        term.sort(&self.signatures)?;
        Ok(term)
    }
}

/// Reads one formula, from left to right.
struct FormulaParser<'a> {
    names: &'a mut Vocabulary,
    text: &'a [String],
    scope: &'a mut Scope,
    /// What the quantifiers around the present place bind.
    inner: Scope,
    free: Free,
}

impl FormulaParser<'_> {
    fn peek(&self) -> &str {
        self.text.first().map_or("", String::as_str)
    }

    fn next(&mut self) -> Result<String, String> {
        let (first, rest) = self.text.split_first().ok_or("the formula ends too early")?;
        self.text = rest;
        Ok(first.clone())
    }

    /// Consumes the next word if it is this one.
    fn accept(&mut self, word: &str) -> bool {
        let is_next = self.peek() == word;
        if is_next {
            self.text = &self.text[1..];
        }
        is_next
    }

    fn expect(&mut self, word: &str) -> Result<(), String> {
        let found = self.peek().to_owned();
        if self.accept(word) { Ok(()) } else { Err(format!("{word} is missing before {found:?}")) }
    }

    fn formula(&mut self) -> Result<Formula, String> {
        let first = self.disjunction()?;
        if self.accept("implies") { Ok(first.implies(self.formula()?)) } else { Ok(first) }
    }

    fn disjunction(&mut self) -> Result<Formula, String> {
        let mut parts = vec![self.conjunction()?];
        while self.accept("or") {
            parts.push(self.conjunction()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Formula::Or(parts) })
    }

    fn conjunction(&mut self) -> Result<Formula, String> {
        let mut parts = vec![self.single()?];
        while self.accept("and") {
            parts.push(self.single()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Formula::And(parts) })
    }

    fn single(&mut self) -> Result<Formula, String> {
        match self.peek() {
            "not" => {
                self.next()?;
                Ok(self.single()?.not())
            }
            "(" => {
                self.next()?;
                let inner = self.formula()?;
                self.expect(")")?;
                Ok(inner)
            }
            "all" | "some" => self.quantified(),
            _ => self.comparison(),
        }
    }

    /// `all x y: …` and `some x y: …` reach as far as possible.
    fn quantified(&mut self) -> Result<Formula, String> {
        let is_universal = self.next()? == "all";
        let outside = self.inner.len();

        let mut bound = Vec::new();
        while !self.accept(":") {
            let letter = self.next()?;
            let variable = self.names.fresh(&letter)?;
            self.inner.push((letter, Expr::Variable(variable.clone())));
            bound.push(variable);
        }

        let inner = Box::new(self.formula()?);
        self.inner.truncate(outside);
        Ok(if is_universal { Formula::All(bound, inner) } else { Formula::Some(bound, inner) })
    }

    fn comparison(&mut self) -> Result<Formula, String> {
        if let Some((parameters, text)) = self.names.definitions.get(self.peek()).cloned() {
            self.next()?;
            return self.expand_definition(parameters, &text);
        }

        let a = self.term()?;
        let sign = self.peek().to_owned();
        if !matches!(&*sign, "=" | "!=" | "<=" | "<") {
            return match a {
                Expr::Apply(name, arguments) => Ok(Formula::Holds(name, arguments)),
                Expr::Variable(_) | Expr::If(..) => Err(format!("{a} is no formula")),
            };
        }

        self.next()?;
        let b = self.term()?;
        let sort = a.sort(&self.names.signatures)?;
        let at_most = Formula::Holds(order(&sort), vec![a.clone(), b.clone()]);
        let same = Formula::Equal(a, b);
        Ok(match &*sign {
            "=" => same,
            "!=" => same.not(),
            "<=" => at_most,
            _ => Formula::And(vec![at_most, same.not()]),
        })
    }

    /// Reads the arguments of a definition, and then its text with the arguments in place of the parameters.
    fn expand_definition(
        &mut self,
        parameters: Vec<String>,
        text: &[String],
    ) -> Result<Formula, String> {
        let arguments = self.arguments()?;
        if arguments.len() != parameters.len() {
            return Err("a definition has another number of arguments".into());
        }
        for (parameter, argument) in parameters.iter().zip(&arguments) {
            let actual = argument.sort(&self.names.signatures)?;
            let expected = self.names.sort_of(parameter)?;
            if actual != expected {
                return Err(format!("{argument} is a {actual} instead of a {expected}"));
            }
        }

        let mut scope = parameters.into_iter().zip(arguments).collect();
        self.names.whole(text, &mut scope, Free::Refuse)
    }

    fn term(&mut self) -> Result<Expr, String> {
        let name = self.next()?;
        if self.peek() == "(" {
            return Ok(Expr::Apply(name, self.arguments()?));
        }

        let mut around = self.scope.iter().chain(&self.inner).rev();
        if let Some((_, term)) = around.find(|(bound, _)| *bound == name) {
            return Ok(term.clone());
        }
        if let Some(Signature { arguments, .. }) = self.names.signatures.get(&name)
            && arguments.is_empty()
        {
            return Ok(Expr::Apply(name, Vec::new()));
        }

        let variable = match self.free {
            Free::Refuse => return Err(format!("nothing binds {name}")),
            Free::Keep => Variable { sort: self.names.sort_of(&name)?, name: name.clone() },
            Free::Bind => self.names.fresh(&name)?,
        };
        self.scope.push((name, Expr::Variable(variable.clone())));
        Ok(Expr::Variable(variable))
    }

    fn arguments(&mut self) -> Result<Vec<Expr>, String> {
        self.expect("(")?;
        let mut arguments = vec![self.term()?];
        while self.accept(",") {
            arguments.push(self.term()?);
        }
        self.expect(")")?;
        Ok(arguments)
    }
}
