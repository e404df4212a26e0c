//! The matrix of features that are checked together, for `quorate-model coverage`.

use quorate_checker::search::combinations::{Combination, combinations};
use quorate_checker::slices;
use quorate_checker::state_space::feature::Feature;
use serde_json::{Value, json};

/// How to read the matrix.
pub const LEGEND: &str = "\
Each cell counts the slices of `check` in which one run has both features at work, under a node's settings.
A number in brackets counts slices of `check --all`, where `check` has none.";

/// The slices of `check --all` that show each required combination.
pub struct Matrix {
    combinations: Vec<Combination>,
    /// The slices of `check`.
    first: Vec<&'static str>,
}

impl Matrix {
    /// Looks for the runs.
    #[must_use]
    pub fn find(threads: usize) -> Matrix {
        let first = slices::first().iter().map(|slice| slice.name).collect();
        Matrix { combinations: combinations(&slices::regular(), threads), first }
    }

    /// The combinations that no slice shows, and those that `check` must show and does not.
    #[must_use]
    pub fn gaps(&self) -> Vec<String> {
        let is_gap = |it: &&Combination| {
            it.slices.is_empty() || (it.is_for_first_check() && self.in_first(it).is_empty())
        };
        self.combinations.iter().filter(is_gap).map(Combination::name).collect()
    }

    /// The header and the rows of the matrix. A column has the number of its feature's row.
    #[must_use]
    pub fn table(&self) -> (Vec<String>, Vec<Vec<String>>) {
        let columns = &Feature::ALL[..Feature::ALL.len() - 1];
        let row = |(number, feature): (usize, Feature)| {
            let cells = columns.iter().map(|column| self.cell([*column, feature]));
            [format!("{number} {}", feature.name())].into_iter().chain(cells).collect()
        };

        let numbers = (1..=columns.len()).map(|number| number.to_string());
        let header = ["feature".to_owned()].into_iter().chain(numbers).collect();
        (header, (1..).zip(Feature::ALL).map(row).collect())
    }

    fn cell(&self, pair: [Feature; 2]) -> String {
        let Some(combination) = self.combinations.iter().find(|it| it.features == pair) else {
            return String::new();
        };
        match (self.in_first(combination).len(), combination.slices.len()) {
            (_, 0) => "GAP".to_owned(),
            (0, all) => format!("({all})"),
            (first, _) => first.to_string(),
        }
    }

    /// The combinations of three features.
    pub fn triples(&self) -> impl Iterator<Item = &Combination> {
        self.combinations.iter().filter(|it| it.features.len() == 3)
    }

    /// What `--json` writes.
    #[must_use]
    pub fn report(&self) -> Value {
        let of = |size: usize| -> Vec<Value> {
            let row = |it: &Combination| {
                let features: Vec<&str> = it.features.iter().map(|it| it.name()).collect();
                json!({ "features": features, "slices": it.slices, "in_check": self.in_first(it) })
            };
            self.combinations.iter().filter(|it| it.features.len() == size).map(row).collect()
        };
        json!({ "pairs": of(2), "triples": of(3) })
    }

    fn in_first(&self, combination: &Combination) -> Vec<&'static str> {
        combination.slices.iter().copied().filter(|name| self.first.contains(name)).collect()
    }
}
