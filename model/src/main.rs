//! The program `quorate-model`: checks the specification, runs its mutants and lists its claims.

mod cli;

fn main() -> std::process::ExitCode {
    cli::run()
}
