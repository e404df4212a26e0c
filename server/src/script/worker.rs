//! The process in which scripts run, and the node's connection to it. The node starts its own program again,
//! with the hidden command `script-worker`. If that process ends, the next script gets a new one.

use std::io::{self, BufReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use tracing::warn;

use super::forecast::{ForecastRequest, ScriptForecast};
use super::lua::Interpreter;
use super::{CallHandler, ScriptEnd, ScriptEngine, ScriptInput, exceeded};
use crate::CommandError;
use crate::resp::{LONGEST_REPLY, RespVersion};
use crate::store::entry::encode;
use crate::store::operation::Text;

pub(crate) const COMMAND: &str = "script-worker";
/// The processor time of one script. A busy machine does not shorten it.
const PROCESSOR_TIME: Duration = Duration::from_secs(1);
/// The same for all forecasts of a request. Its scripts then run one by one, each with its full time.
const FORECAST_TIME: Duration = Duration::from_millis(50);
/// How often the worker looks at its processor time.
const LOOK: Duration = Duration::from_millis(100);
/// The exit code of a worker whose task has used its time up.
const TIMED_OUT: i32 = 3;
/// How long the node waits for a worker that does not get to run. No client waits longer.
const PATIENCE: Duration = Duration::from_secs(120);
/// The memory of the whole worker: the interpreter's, and a request and a reply on their way.
const MOST_BYTES: u64 = 512 << 20;

/// What the node asks of an idle worker.
#[derive(Serialize, Deserialize)]
enum WorkerTask<'a> {
    Run(#[serde(borrow)] ScriptInput<'a>),
    Forecast(#[serde(borrow)] ForecastRequest<'a>),
}

/// What a worker sends. The node answers a call with the bytes of the reply.
#[derive(Serialize, Deserialize)]
enum WorkerMessage<'a> {
    Call(RespVersion, #[serde(borrow)] Vec<Text<'a>>),
    End(#[serde(borrow)] Result<Text<'a>, &'a str>),
    /// A limit that the system has refused.
    Unlimited(&'a str),
    Forecasts(Vec<Option<ScriptForecast>>),
}

/// Runs scripts in a worker, which it starts when it needs one.
#[derive(Default)]
pub(crate) struct ScriptWorker(Option<WorkerProcess>);

struct WorkerProcess {
    child: Child,
    link: BufReader<UnixStream>,
}

impl ScriptWorker {
    /// Sends the task, and returns the worker that has it.
    fn begin(&mut self, task: &WorkerTask<'_>) -> io::Result<WorkerProcess> {
        // The write fails if the worker was killed while it was idle.
        if let Some(mut worker) = self.0.take()
            && send(&mut worker.link, task).is_ok()
        {
            return Ok(worker);
        }

        let mut worker = WorkerProcess::start()?;
        send(&mut worker.link, task)?;
        Ok(worker)
    }
}

impl ScriptEngine for ScriptWorker {
    fn forecast(&mut self, request: ForecastRequest<'_>) -> Vec<Option<ScriptForecast>> {
        // A lasting failure is reported when the scripts run one by one.
        let Ok(mut worker) = self.begin(&WorkerTask::Forecast(request)) else { return Vec::new() };
        let Ok(forecasts) = worker.forecasts() else { return Vec::new() };
        self.0 = Some(worker);
        forecasts
    }

    fn run(&mut self, script: &ScriptInput<'_>, call: CallHandler<'_>) -> ScriptEnd {
        let mut worker = self.begin(&WorkerTask::Run(script.clone())).map_err(|error| {
            warn!(%error, "cannot start the process for scripts");
            format!("ERR cannot start the process for scripts: {error}")
        })?;

        // Only a worker whose script has come to its end is kept. Dropping any other kills it.
        match worker.converse(call) {
            Ok(Ok(end)) => {
                self.0 = Some(worker);
                end
            }
            Ok(Err(stopped)) => Err(stopped),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                Err(exceeded("its process has not answered for two minutes"))
            }
            Err(_) => Err(exceeded(match worker.end() {
                Some(TIMED_OUT) => "it has used more than 1 s of processor time",
                _ => "it has exhausted the stack or the memory of its process",
            })),
        }
    }
}

impl WorkerProcess {
    fn start() -> io::Result<WorkerProcess> {
        let (ours, theirs) = UnixStream::pair()?;
        ours.set_read_timeout(Some(PATIENCE))?;
        ours.set_write_timeout(Some(PATIENCE))?;

        // This path is the running program, even after an upgrade has replaced its file.
        let running = PathBuf::from("/proc/self/exe");
        let program = if running.exists() { running } else { std::env::current_exe()? };

        let mut command = Command::new(program);
        // The environment may hold the password. Ctrl-C must reach only the node, which stops in order.
        command.arg0("quorate").arg(COMMAND).env_clear().process_group(0);
        command.env("MALLOC_ARENA_MAX", "1").stdout(Stdio::null()).stderr(Stdio::null());
        let child = command.stdin(OwnedFd::from(theirs)).spawn()?;
        Ok(WorkerProcess { child, link: BufReader::new(ours) })
    }

    /// Answers the calls of a script until it ends, or until `call` stops it.
    fn converse(&mut self, call: CallHandler<'_>) -> io::Result<Result<ScriptEnd, String>> {
        loop {
            match postcard::from_bytes(&receive(&mut self.link)?).map_err(io::Error::other)? {
                WorkerMessage::End(end) => {
                    return Ok(Ok(end.map(|it| it.to_vec()).map_err(str::to_owned)));
                }
                WorkerMessage::Unlimited(limit) => warn_of_refusal(limit),
                WorkerMessage::Forecasts(_) => return Err(io::ErrorKind::InvalidData.into()),
                WorkerMessage::Call(_, words) if words.is_empty() => {
                    return Err(io::ErrorKind::InvalidData.into());
                }
                WorkerMessage::Call(protocol, words) => {
                    let words: Vec<&[u8]> = words.iter().map(|word| &word[..]).collect();
                    match call(protocol, &words) {
                        Ok(reply) => send(&mut self.link, &Bytes::new(&reply))?,
                        Err(stopped) => return Ok(Err(stopped)),
                    }
                }
            }
        }
    }

    fn forecasts(&mut self) -> io::Result<Vec<Option<ScriptForecast>>> {
        loop {
            match postcard::from_bytes(&receive(&mut self.link)?).map_err(io::Error::other)? {
                WorkerMessage::Forecasts(forecasts) => return Ok(forecasts),
                WorkerMessage::Unlimited(limit) => warn_of_refusal(limit),
                WorkerMessage::Call(..) | WorkerMessage::End(_) => {
                    return Err(io::ErrorKind::InvalidData.into());
                }
            }
        }
    }

    /// Returns the exit code, if the process has ended by itself.
    fn end(&mut self) -> Option<i32> {
        let _ = self.child.kill();
        self.child.wait().ok()?.code()
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        self.end();
    }
}

fn warn_of_refusal(limit: &str) {
    warn!(limit, "the system refuses a limit for the process of scripts, which runs without it");
}

/// Whether the latest task asks for forecasts.
static IS_FORECAST: AtomicBool = AtomicBool::new(false);
/// Counts the beginnings and the ends of tasks, so it is odd while one runs.
static TURNS: AtomicU64 = AtomicU64::new(0);

/// The command `script-worker`. It ends when the node closes the connection.
pub(crate) fn serve() -> Result<(), CommandError> {
    let mut link = BufReader::new(UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?));

    // If memory runs out, Linux then kills this process and not the node.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    std::thread::Builder::new().spawn(watch_time)?;
    let mut interpreter = Interpreter::new().map_err(|error| error.to_string())?;
    for refused in restrict(setrlimit) {
        send(&mut link, &WorkerMessage::Unlimited(&refused))?;
    }

    while let Ok(request) = receive(&mut link) {
        let task = postcard::from_bytes(&request).map_err(|error| error.to_string())?;
        perform(task, &mut interpreter, &mut link)?;
    }
    Ok(())
}

/// Runs a task, and sends its result to the node.
fn perform(
    task: WorkerTask<'_>,
    interpreter: &mut Interpreter,
    link: &mut BufReader<UnixStream>,
) -> io::Result<()> {
    IS_FORECAST.store(matches!(task, WorkerTask::Forecast(_)), Relaxed);

    match task {
        WorkerTask::Run(script) => {
            let call: CallHandler<'_> = &mut |protocol, words| call_node(link, protocol, words);
            let end = timed(|| interpreter.run(&script, call));
            let end = end.as_deref().map(Bytes::new).map_err(String::as_str);
            send(link, &WorkerMessage::End(end))
        }
        WorkerTask::Forecast(request) => {
            let forecasts = timed(|| interpreter.forecast(request));
            send(link, &WorkerMessage::Forecasts(forecasts))
        }
    }
}

/// Has the node answer a `redis.call`.
fn call_node(
    link: &mut BufReader<UnixStream>,
    protocol: RespVersion,
    words: &[&[u8]],
) -> Result<Vec<u8>, String> {
    let words = words.iter().map(|word| Bytes::new(word)).collect();
    send(link, &WorkerMessage::Call(protocol, words)).map_err(|error| error.to_string())?;

    let message = receive(link).map_err(|error| error.to_string())?;
    let reply: &Bytes = postcard::from_bytes(&message).map_err(|error| error.to_string())?;
    Ok(reply.to_vec())
}

/// Runs a task whose time [`watch_time`] limits.
fn timed<T>(task: impl FnOnce() -> T) -> T {
    TURNS.fetch_add(1, Relaxed);
    let result = task();
    TURNS.fetch_add(1, Relaxed);
    result
}

/// Sets the limits of this process, and returns those that the system refuses. Scripts have no function for
/// files, and Lua counts its own memory. These limits hold even if the interpreter has a bug.
fn restrict(set: impl Fn(Resource, Rlimit) -> rustix::io::Result<()>) -> Vec<String> {
    let limits = [
        (Resource::Nofile, 0),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
        (Resource::Nproc, 0),
        (Resource::Data, MOST_BYTES),
    ];

    let mut refused = Vec::new();
    for (resource, most) in limits {
        let most = Some(getrlimit(resource).current.map_or(most, |before| before.min(most)));
        if let Err(error) = set(resource, Rlimit { current: most, maximum: most }) {
            refused.push(format!("{resource:?}: {error}"));
        }
    }
    refused
}

/// Ends the process once a script has used its time up.
fn watch_time() {
    let used = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    let mut known_turn = 0;
    let mut began = used();

    loop {
        std::thread::sleep(LOOK);
        let limit = if IS_FORECAST.load(Relaxed) { FORECAST_TIME } else { PROCESSOR_TIME };
        let turn = TURNS.load(Relaxed);
        if turn != known_turn {
            known_turn = turn;
            began = used();
        } else if turn % 2 == 1 && used() - began > limit {
            std::process::exit(TIMED_OUT);
        }
    }
}

/// Writes the length of the message, and the message.
fn send(link: &mut BufReader<UnixStream>, message: &impl Serialize) -> io::Result<()> {
    let mut bytes = encode(&([0_u8; 4], message));
    let length = u32::try_from(bytes.len() - 4).map_err(io::Error::other)?;
    bytes[..4].copy_from_slice(&length.to_le_bytes());
    link.get_mut().write_all(&bytes)
}

fn receive(link: &mut BufReader<UnixStream>) -> io::Result<Vec<u8>> {
    let length = u32::from_le_bytes(crate::store::backup::number(link)?) as usize;
    if length > LONGEST_REPLY + (1 << 20) {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut bytes = vec![0; length];
    link.read_exact(&mut bytes)?;
    Ok(bytes)
}
