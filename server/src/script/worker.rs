//! The process in which scripts run, and the node's connection to it. The node starts its own program again,
//! with the hidden command `script-worker`. If that process ends, the next script gets a new one.

use std::io::{self, BufReader, Read, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use tracing::warn;

use super::confine::{self, MissingConfinement};
use super::forecast::{ForecastRequest, ScriptForecast};
use super::lua::Interpreter;
use super::timer::{self, TIMED_OUT, timed};
use super::{CallHandler, ScriptEnd, ScriptEngine, ScriptInput, exceeded};
use crate::CommandError;
use crate::commands::info::{InfoSection, chosen_sections};
use crate::resp::{LONGEST_REPLY, RespReplies, RespVersion};
use crate::store::entry::encode;
use crate::store::operation::Text;

pub(crate) const COMMAND: &str = "script-worker";
/// The processor time of one script. A busy machine does not shorten it.
const PROCESSOR_TIME: Duration = Duration::from_secs(1);
/// The same for all forecasts of a request. Its scripts then run one by one, each with its full time.
const FORECAST_TIME: Duration = Duration::from_millis(50);
/// How long the node waits for a worker that does not get to run. No client waits longer.
const PATIENCE: Duration = Duration::from_secs(120);
/// If so many new workers in a row end before they have their filter, the system probably kills them for it.
const STARTS: usize = 3;
const ENDS_EARLY: &str = "their process keeps ending before it has its seccomp filter";

/// What the node asks of an idle worker.
#[derive(Serialize, Deserialize)]
enum WorkerTask<'a> {
    Run(#[serde(borrow)] ScriptInput<'a>),
    Forecast(#[serde(borrow)] ForecastRequest<'a>),
    /// Like `Run`, but the source is left out, because it may be long. The worker has mostly compiled it before.
    RunCompiled(#[serde(borrow)] ScriptInput<'a>),
}

/// What a worker sends. The node answers a call with the bytes of the reply.
#[derive(Serialize, Deserialize)]
enum WorkerMessage<'a> {
    Call(RespVersion, #[serde(borrow)] Vec<Text<'a>>),
    End(#[serde(borrow)] Result<Text<'a>, &'a str>),
    Forecasts(Vec<Option<ScriptForecast>>),
    /// The worker has not compiled the script, and is idle again.
    LacksSource,
}

/// Runs scripts in a worker, which it starts when it needs one.
pub(crate) struct ScriptWorker {
    idle: Option<WorkerProcess>,
    /// `--allow-unconfined-scripts`.
    may_lack_filter: bool,
    /// Whether the log says already that the last start got no filter.
    has_warned_of_filter: bool,
    describe_node: DescribeNode,
}

/// Makes the text of `INFO`.
pub(crate) type DescribeNode = Box<dyn Fn() -> Vec<InfoSection> + Send>;

struct WorkerProcess {
    child: Child,
    link: BufReader<UnixStream>,
}

impl ScriptWorker {
    pub(crate) fn new(may_lack_filter: bool, describe_node: DescribeNode) -> ScriptWorker {
        let mut worker = ScriptWorker {
            idle: None,
            may_lack_filter,
            has_warned_of_filter: false,
            describe_node,
        };
        if let Some(why) = confine::NO_FILTER {
            worker.warn_of_filter(why);
        }
        worker
    }

    /// Sends the task, and returns the worker that has it.
    fn begin(&mut self, task: &WorkerTask<'_>) -> io::Result<WorkerProcess> {
        // The write fails if the worker was killed while it was idle.
        if let Some(mut worker) = self.idle.take()
            && send(&mut worker.link, task).is_ok()
        {
            return Ok(worker);
        }

        let mut worker = self.start()?;
        send(&mut worker.link, task)?;
        Ok(worker)
    }

    /// Starts a worker that has its filter, unless the operator allows one without. No failure is remembered,
    /// because it may have been an accident.
    fn start(&mut self) -> io::Result<WorkerProcess> {
        let (worker, missing) = match WorkerProcess::ask_for_filter()? {
            Some(started) => started,
            None if self.may_lack_filter => {
                let mut worker = WorkerProcess::spawn()?;
                let limits = worker.confine(false)?.limits;
                (worker, MissingConfinement { limits, filter: Some(ENDS_EARLY.to_owned()) })
            }
            None => return Err(self.refuse(ENDS_EARLY)),
        };

        match missing.filter {
            None => self.has_warned_of_filter = false,
            Some(why) if self.may_lack_filter => self.warn_of_filter(&why),
            Some(why) => return Err(self.refuse(&why)),
        }
        for limit in missing.limits {
            warn!(
                limit,
                "the system refuses a limit for the process of scripts, which runs without it"
            );
        }
        Ok(worker)
    }

    fn refuse(&mut self, why: &str) -> io::Error {
        self.warn_of_filter(why);
        io::Error::new(io::ErrorKind::Unsupported, refusal(why))
    }

    fn warn_of_filter(&mut self, why: &str) {
        match std::mem::replace(&mut self.has_warned_of_filter, true) {
            true => {}
            false if self.may_lack_filter => warn!(
                why,
                "scripts run without a seccomp filter, so a bug in Lua could let a client harm the node's files"
            ),
            false => warn!("{}", refusal(why)),
        }
    }
}

fn refusal(why: &str) -> String {
    let remedy = match confine::NO_FILTER {
        Some(_) => "Start the node",
        None => "Let the node make the system call `seccomp`, or start it",
    };
    format!(
        "this node runs no scripts, because it cannot confine them: {why}. \
         {remedy} with --allow-unconfined-scripts if you trust all its clients"
    )
}

impl ScriptEngine for ScriptWorker {
    fn forecast(&mut self, request: ForecastRequest<'_>) -> Vec<Option<ScriptForecast>> {
        // A lasting failure is reported when the scripts run one by one.
        let Ok(mut worker) = self.begin(&WorkerTask::Forecast(request)) else { return Vec::new() };
        let Ok(forecasts) = worker.forecasts() else { return Vec::new() };
        self.idle = Some(worker);
        forecasts
    }

    fn run(&mut self, script: &ScriptInput<'_>, call: CallHandler<'_>) -> ScriptEnd {
        let task =
            WorkerTask::RunCompiled(ScriptInput { source: Bytes::new(&[]), ..script.clone() });
        let mut worker = self.begin(&task).map_err(|error| {
            if error.kind() == io::ErrorKind::Unsupported {
                return format!("ERR {error}");
            }
            warn!(%error, "cannot start the process for scripts");
            format!("ERR cannot start the process for scripts: {error}")
        })?;

        // `INFO` describes this node, so it is not among the calls that the other nodes repeat.
        let mut info = None;
        let call: CallHandler<'_> = &mut |protocol, words| match words {
            [name, asked @ ..] if name.eq_ignore_ascii_case(b"INFO") => {
                let mut reply = RespReplies::new(protocol);
                reply.bulk(chosen_sections(info.get_or_insert_with(&self.describe_node), asked));
                Ok(reply.bytes)
            }
            _ => call(protocol, words),
        };

        // Only a worker whose script has come to its end is kept. Dropping any other kills it.
        match worker.converse(script, call) {
            Ok(Ok(end)) => {
                self.idle = Some(worker);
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
    fn spawn() -> io::Result<WorkerProcess> {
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

    /// Starts a worker that asks for a filter. `None` if each of several ends before it can answer.
    fn ask_for_filter() -> io::Result<Option<(WorkerProcess, MissingConfinement)>> {
        for _ in 0..STARTS {
            let mut worker = WorkerProcess::spawn()?;
            match worker.confine(true) {
                Ok(missing) => return Ok(Some((worker, missing))),
                // A worker that does not get to run says nothing about the filter.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(error),
                Err(_) => {}
            }
        }
        Ok(None)
    }

    /// The first exchange with a new worker.
    fn confine(&mut self, wants_filter: bool) -> io::Result<MissingConfinement> {
        send(&mut self.link, &wants_filter)?;
        postcard::from_bytes(&receive(&mut self.link)?).map_err(io::Error::other)
    }

    /// Answers the calls of a script until it ends, or until `call` stops it.
    fn converse(
        &mut self,
        script: &ScriptInput<'_>,
        call: CallHandler<'_>,
    ) -> io::Result<Result<ScriptEnd, String>> {
        loop {
            match postcard::from_bytes(&receive(&mut self.link)?).map_err(io::Error::other)? {
                WorkerMessage::End(end) => {
                    return Ok(Ok(end.map(|it| it.to_vec()).map_err(str::to_owned)));
                }
                WorkerMessage::LacksSource => {
                    send(&mut self.link, &WorkerTask::Run(script.clone()))?;
                }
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
        match postcard::from_bytes(&receive(&mut self.link)?).map_err(io::Error::other)? {
            WorkerMessage::Forecasts(forecasts) => Ok(forecasts),
            WorkerMessage::Call(..) | WorkerMessage::End(_) | WorkerMessage::LacksSource => {
                Err(io::ErrorKind::InvalidData.into())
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

/// The command `script-worker`. It ends when the node closes the connection.
pub(crate) fn serve() -> Result<(), CommandError> {
    let mut link = BufReader::new(UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?));

    // If memory runs out, Linux then kills this process and not the node.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    timer::start()?;
    let mut interpreter = Interpreter::new().map_err(|error| error.to_string())?;

    let wants_filter = postcard::from_bytes(&receive(&mut link)?).map_err(io::Error::other)?;
    let socket = link.get_ref().as_raw_fd();
    let missing =
        if wants_filter { confine::with_filter(socket) } else { confine::without_filter() };
    send(&mut link, &missing)?;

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
    match task {
        WorkerTask::RunCompiled(script) if !interpreter.has_compiled(script.digest) => {
            send(link, &WorkerMessage::LacksSource)
        }
        WorkerTask::Run(script) | WorkerTask::RunCompiled(script) => {
            let call: CallHandler<'_> = &mut |protocol, words| call_node(link, protocol, words);
            let end = timed(PROCESSOR_TIME, || interpreter.run(&script, call));
            let end = end.as_deref().map(Bytes::new).map_err(String::as_str);
            send(link, &WorkerMessage::End(end))
        }
        WorkerTask::Forecast(request) => {
            let forecasts = timed(FORECAST_TIME, || interpreter.forecast(request));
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
