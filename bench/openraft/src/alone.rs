//! Runs only Quorate's cluster, in the folder of its argument. It reads a task from each line of its input, and
//! prints the result. `--against` starts this program, so that another build of Quorate takes turns too.

mod contender;
mod load;
mod ours;

use std::io::stdin;
use std::path::Path;

use quorate_bench::Failure;

use self::ours::Ours;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let folder = std::env::args_os().nth(1).ok_or("name a folder for the nodes")?;
    let ours = Ours::open(Path::new(&folder)).await?;

    // The nodes run on other threads, so this one may block.
    for line in stdin().lines() {
        let round = load::measure(&ours, serde_json::from_str(&line?)?).await?;
        println!("{}", serde_json::to_string(&round)?);
    }
    ours.close().await;
    Ok(())
}
