//! Implements [`Frozen`](super::Frozen) from a list of fields or variants.

/// Freezes numbers. The text has a prefix.
macro_rules! quantities {
    ($($type:ident $prefix:literal),*) => {$(
        impl Frozen for $type {
            fn text(&self) -> String {
                format!("{}{}", $prefix, self.0)
            }

            fn feed(&self, sink: &mut impl NumberSink) {
                sink.number(self.0);
            }
        }
    )*};
}

/// The text of named fields.
macro_rules! braced {
    ($($field:ident: $value:expr),*) => {
        format!(" {{ {} }}", [$(format!("{}: {}", stringify!($field), $value.text())),*].join(", "))
    };
}

/// Freezes a struct with these fields. The long form gives its name and each field's value.
macro_rules! record {
    ($type:ident { $($field:ident),* }) => {
        record!($type, stringify!($type), |it| { $($field: it.$field),* });
    };
    ($type:ty, $name:expr, |$it:ident| { $($field:ident: $value:expr),* $(,)? }) => {
        impl Frozen for $type {
            fn text(&self) -> String {
                let $it = self;
                format!("{}{}", $name, braced!($($field: $value),*))
            }

            fn feed(&self, sink: &mut impl NumberSink) {
                let $it = self;
                $($value.feed(sink);)*
            }
        }
    };
}

/// Freezes a struct whose numbers come from these fields, and whose text comes from a function.
macro_rules! abbreviated {
    ($type:ident { $($field:ident),* }, $text:expr) => {
        impl Frozen for $type {
            fn text(&self) -> String {
                let text: fn(&$type) -> String = $text;
                text(self)
            }

            fn feed(&self, sink: &mut impl NumberSink) {
                $(self.$field.feed(sink);)*
            }
        }
    };
}

/// Freezes an enum whose variants have these numbers and fields. A variant after `except` has the text
/// and the numbers of another value.
macro_rules! choice {
    (
        $type:ty {
            $($number:literal $variant:ident $({ $($field:ident),* })? $(($inner:ident))?,)*
        }
        $(except { $($pattern:pat => $other:expr,)* })?
    ) => {
        impl Frozen for $type {
            fn text(&self) -> String {
                match self {
                    $(Self::$variant $({ $($field,)* .. })? $(($inner))? => [
                        stringify!($variant).to_owned(),
                        $(braced!($($field: $field),*),)?
                        $(format!("({})", $inner.text()),)?
                    ].concat(),)*
                    $($($pattern => $other.text(),)*)?
                }
            }

            fn feed(&self, sink: &mut impl NumberSink) {
                match self {
                    $(Self::$variant $({ $($field,)* .. })? $(($inner))? => {
                        sink.number($number);
                        $($($field.feed(sink);)*)?
                        $($inner.feed(sink);)?
                    })*
                    $($($pattern => $other.feed(sink),)*)?
                }
            }
        }
    };
}

pub(crate) use {abbreviated, braced, choice, quantities, record};
