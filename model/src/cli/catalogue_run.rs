//! Runs the checks behind `CLAIMS.md`, for the commands `claims` and `record`.

use std::time::{Duration, Instant};

use quorate_checker::links::pattern::PATTERNS;
use quorate_checker::one_server::{OneServerCheck, OneServerResult};
use quorate_checker::search::check::{Killed, SliceResult};
use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;
use quorate_testbed::rules::mutants::Mutation;

use super::conclusion::{check_majorities, conclude, conclude_coverage};
use super::one_server::OneServerQuestion;
use super::rows::Rows;
use super::slice_runs::SliceRuns;
use super::{AS_DECLARED, coverage, links, mutants};

/// The results of the catalogue, or of a part of it.
pub(super) struct CatalogueRun {
    pub(super) slices: Vec<SliceResult>,
    pub(super) servers: Vec<OneServerResult>,
    /// `None` for a part.
    pub(super) mutants: Option<Vec<Killed>>,
    took: Duration,
    threads: usize,
}

impl CatalogueRun {
    /// Runs only these checks.
    pub(super) fn part(slices: &[Slice], servers: &[OneServerCheck], threads: usize) -> Self {
        let rows = Rows::new(slices, false);
        let begun = Instant::now();
        let slices = SliceRuns::on(threads).check(slices, |run| rows.print(run));
        let took = begun.elapsed();

        let servers = OneServerQuestion::default().check(servers, threads, false);
        CatalogueRun { slices, servers, mutants: None, took, threads }
    }

    /// Runs these checks and all mutants.
    pub(super) fn whole(slices: &[Slice], servers: &[OneServerCheck], threads: usize) -> Self {
        let part = CatalogueRun::part(slices, servers, threads);
        CatalogueRun { mutants: Some(mutants::kill_all(threads, Mutation::ALL, |_| {})), ..part }
    }

    /// Prints what is unexpected, and returns the exit code. For the whole catalogue, this also checks the
    /// coverage and the cut links.
    pub(super) fn conclude(&self) -> u8 {
        let mut codes = Vec::new();
        if !self.slices.is_empty() {
            codes.push(conclude(&self.slices, None, self.took));
        }
        if !self.servers.is_empty() {
            codes.push(OneServerQuestion::default().conclude(&self.servers));
        }

        if let Some(killed) = &self.mutants {
            codes.extend([
                mutants::conclude(killed),
                conclude_coverage(&self.slices),
                coverage::conclude_slices(&slices::regular(), true, self.threads),
                check_majorities(false),
                links::conclude(&links::check(&Vec::from_iter(PATTERNS.iter()), self.threads)),
            ]);
        }

        codes.into_iter().fold(AS_DECLARED, u8::max)
    }
}
