//! Finds the places in a file's functions where a mechanical edit applies.
//!
//! The parser knows no types, and does not look into the arguments of macros.

use std::mem::replace;
use std::ops::Range;

use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Block, Expr, ExprBinary, ExprMethodCall, ReturnType, Signature, Stmt};

/// The methods whose closure is a condition.
const TAKE_CONDITION: &[&str] = &[
    "all",
    "any",
    "filter",
    "find",
    "is_none_or",
    "is_some_and",
    "partition",
    "partition_point",
    "position",
    "retain",
    "retain_mut",
    "skip_while",
    "take_while",
];

/// One small change to an expression.
pub(crate) struct MechanicalEdit {
    pub(crate) function: String,
    pub(crate) description: String,
    /// The key of the template in `model/planted/switches.py` that replaces the expression.
    pub(crate) switch: &'static str,
    pub(crate) span: Span,
    /// The bytes of the file that fill the template's gaps.
    pub(crate) operands: Vec<Range<usize>>,
}

/// The edits in the order of the text. An edit comes before the edits inside its operands.
pub(crate) fn edits_of(text: &str) -> syn::Result<Vec<MechanicalEdit>> {
    let mut finder = EditFinder::default();
    finder.visit_file(&syn::parse_file(text)?);

    // The sort is stable. So a forced condition stays outside the comparison that has the same span.
    finder.edits.sort_by_key(|edit| (edit.span.start(), std::cmp::Reverse(edit.span.end())));
    Ok(finder.edits)
}

#[derive(Default)]
struct EditFinder {
    edits: Vec<MechanicalEdit>,
    /// The function around the visited code.
    function: String,
    returns_nothing: bool,
}

impl Visit<'_> for EditFinder {
    fn visit_item_fn(&mut self, item: &syn::ItemFn) {
        self.search_function(&item.sig, &item.block);
    }

    fn visit_impl_item_fn(&mut self, item: &syn::ImplItemFn) {
        self.search_function(&item.sig, &item.block);
    }

    fn visit_trait_item_fn(&mut self, item: &syn::TraitItemFn) {
        if let Some(body) = &item.default {
            self.search_function(&item.sig, body);
        }
    }

    fn visit_expr_closure(&mut self, closure: &syn::ExprClosure) {
        // A `return` here leaves the closure, whose type is unknown.
        let outer = replace(&mut self.returns_nothing, false);
        visit::visit_expr_closure(self, closure);
        self.returns_nothing = outer;
    }

    fn visit_block(&mut self, block: &Block) {
        for (position, statement) in block.stmts.iter().enumerate() {
            let is_last = position + 1 == block.stmts.len();
            if let Stmt::Expr(expression, semicolon) = statement
                && (semicolon.is_some() || !is_last)
            {
                self.delete(expression);
            }
        }
        visit::visit_block(self, block);
    }

    fn visit_pat_guard(&mut self, guarded: &syn::PatGuard) {
        self.force(&guarded.guard);
        visit::visit_pat_guard(self, guarded);
    }

    fn visit_expr(&mut self, expression: &Expr) {
        match expression {
            Expr::If(branch) => self.force(&branch.cond),
            Expr::While(repeat) => self.force(&repeat.cond),
            Expr::Binary(binary) => {
                self.drop_operands(binary);
                self.move_boundary(binary);
            }
            Expr::MethodCall(call) => {
                self.swap_extreme(call);
                self.edit_combinator(call);
            }
            Expr::Return(syn::ExprReturn { expr: Some(value), .. }) if self.returns_nothing => {
                self.delete(value);
            }
            _ => {}
        }
        visit::visit_expr(self, expression);
    }
}

impl EditFinder {
    fn search_function(&mut self, signature: &Signature, body: &Block) {
        let returns_nothing = matches!(signature.output, ReturnType::Default);
        let function = signature.ident.to_string();
        let mut inner = EditFinder { edits: Vec::new(), function, returns_nothing };

        if returns_nothing {
            inner.delete_tail(body);
        }
        inner.visit_block(body);
        self.edits.extend(inner.edits);
    }

    /// Deletes the assignments and calls that end an expression whose value is unused.
    fn delete(&mut self, unused: &Expr) {
        match unused {
            // An unused binary expression is an assignment such as `+=`.
            Expr::Assign(_)
            | Expr::Binary(_)
            | Expr::Call(_)
            | Expr::MethodCall(_)
            | Expr::Try(_) => {
                self.add("delete", format!("delete `{}`", code(unused)), unused, &[unused]);
            }
            Expr::Match(choice) => choice.arms.iter().for_each(|arm| self.delete(&arm.body)),
            Expr::If(branch) => {
                self.delete_tail(&branch.then_branch);
                if let Some((_, otherwise)) = &branch.else_branch {
                    self.delete(otherwise);
                }
            }
            Expr::Block(inner) => self.delete_tail(&inner.block),
            Expr::ForLoop(repeat) => self.delete_tail(&repeat.body),
            Expr::While(repeat) => self.delete_tail(&repeat.body),
            Expr::Loop(repeat) => self.delete_tail(&repeat.body),
            _ => {}
        }
    }

    fn delete_tail(&mut self, block: &Block) {
        if let Some(tail) = tail_of(block) {
            self.delete(tail);
        }
    }

    fn force(&mut self, condition: &Expr) {
        let forced = |value| format!("force `{}` to {value}", code(condition));

        // A pattern cannot be forced to match, because its variables would have no values.
        if has_pattern(condition) {
            return self.add("mismatch", forced("false"), condition, &[condition]);
        }
        for value in ["true", "false"] {
            self.add(value, forced(value), condition, &[condition]);
        }
    }

    fn drop_operands(&mut self, binary: &ExprBinary) {
        let neutral = match binary.op {
            BinOp::And(_) => "true",
            BinOp::Or(_) => "false",
            _ => return,
        };

        for operand in [&*binary.left, &*binary.right] {
            // In `a && b && c`, the visit of `a && b` drops those two.
            let is_chain = matches!(operand, Expr::Binary(it) if code(&it.op) == code(&binary.op));
            if !is_chain && !has_pattern(operand) {
                self.add(neutral, format!("drop `{}`", code(operand)), operand, &[operand]);
            }
        }
    }

    fn move_boundary(&mut self, binary: &ExprBinary) {
        let (written, moved) = match binary.op {
            BinOp::Lt(_) => ("<", "<="),
            BinOp::Le(_) => ("<=", "<"),
            BinOp::Gt(_) => (">", ">="),
            BinOp::Ge(_) => (">=", ">"),
            _ => return,
        };

        let description = format!("use {moved} in `{}`", code(binary));
        self.add(written, description, binary, &[&binary.left, &binary.right]);
    }

    fn swap_extreme(&mut self, call: &ExprMethodCall) {
        let (switch, opposite) = match (call.method.to_string().as_str(), call.args.len()) {
            ("min", 1) => ("min", "max"),
            ("max", 1) => ("max", "min"),
            ("min", 0) => ("least", "max"),
            ("max", 0) => ("greatest", "min"),
            _ => return,
        };

        let operands: Vec<_> = std::iter::once(&*call.receiver).chain(&call.args).collect();
        self.add(switch, format!("use {opposite} in `{}`", code(call)), call, &operands);
    }

    /// Forces the conditions that stand in no `if`, as in `c.then(…)` and `filter(|x| c)`.
    fn edit_combinator(&mut self, call: &ExprMethodCall) {
        let method = call.method.to_string();
        if method == "then" || method == "then_some" {
            self.force(&call.receiver);
        }

        if TAKE_CONDITION.contains(&method.as_str())
            && let Some(Expr::Closure(closure)) = call.args.first()
        {
            let tail = match &*closure.body {
                Expr::Block(body) => tail_of(&body.block),
                _ => None,
            };
            self.force(tail.unwrap_or(&closure.body));
        }
    }

    fn add(
        &mut self,
        switch: &'static str,
        description: String,
        at: &impl Spanned,
        operands: &[&Expr],
    ) {
        let function = self.function.clone();
        let operands = operands.iter().map(|it| it.span().byte_range()).collect();
        self.edits.push(MechanicalEdit {
            function,
            description,
            switch,
            span: at.span(),
            operands,
        });
    }
}

/// The expression that gives the block its value.
fn tail_of(block: &Block) -> Option<&Expr> {
    match block.stmts.last()? {
        Stmt::Expr(tail, None) => Some(tail),
        _ => None,
    }
}

fn has_pattern(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(chain) => has_pattern(&chain.left) || has_pattern(&chain.right),
        _ => false,
    }
}

/// The source text, on one line.
fn code(syntax: &impl Spanned) -> String {
    let text = syntax.span().source_text().expect("the syntax was parsed from a text");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
