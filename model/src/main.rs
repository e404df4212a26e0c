//! The program `quorate-model`: checks the specification, runs its mutants and lists its claims.

mod cli;

/// A search mostly waits for memory. This allocator uses huge pages, which shorten the wait.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    cli::run()
}
