//! A Redis client without any library, which shows the bytes of replies.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use socket2::{Domain, Socket, Type};

use crate::cluster::eventually;

/// A connection to a server.
pub(crate) struct Client(BufReader<TcpStream>);

/// A request as client libraries send it.
pub(crate) fn request<T: AsRef<[u8]>>(words: impl IntoIterator<Item = T>) -> Vec<u8> {
    let (mut count, mut bytes) = (0, Vec::new());
    for word in words {
        let word = word.as_ref();
        bytes.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
        count += 1;
    }
    [format!("*{count}\r\n").into_bytes(), bytes].concat()
}

impl Client {
    pub(crate) fn new(port: u16) -> Client {
        Client::try_new(port).expect("the server listens")
    }

    pub(crate) fn try_new(port: u16) -> io::Result<Client> {
        Client::over(TcpStream::connect(("127.0.0.1", port))?)
    }

    /// A client on another machine, whose address is 127.0.0.`machine`.
    pub(crate) fn from_machine(machine: u8, port: u16) -> Client {
        Client::from_address([127, 0, 0, machine], port)
    }

    pub(crate) fn from_address(address: [u8; 4], port: u16) -> Client {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("the system has sockets");
        socket.bind(&SocketAddr::from((address, 0)).into()).expect("loopback has this address");
        socket.connect(&SocketAddr::from(([127, 0, 0, 1], port)).into()).expect("the node listens");
        Client::over(socket.into()).expect("the socket is open")
    }

    pub(crate) fn over(stream: TcpStream) -> io::Result<Client> {
        stream.set_read_timeout(Some(Duration::from_secs(120)))?;
        stream.set_write_timeout(Some(Duration::from_secs(120)))?;
        stream.set_nodelay(true)?;
        Ok(Client(BufReader::new(stream)))
    }

    pub(crate) fn stream(&self) -> &TcpStream {
        self.0.get_ref()
    }

    pub(crate) fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream().write_all(bytes.as_ref()).expect("the server reads");
    }

    /// Sends words, and returns the whole reply.
    pub(crate) fn call(&mut self, words: &str) -> String {
        self.send(request(words.split(' ')));
        self.reply()
    }

    /// Like [`Client::call`], for a server that may close the connection.
    pub(crate) fn try_call(&mut self, words: &str) -> io::Result<String> {
        self.stream().write_all(&request(words.split(' ')))?;
        self.try_reply()
    }

    /// Runs a script with these words after it.
    pub(crate) fn eval(&mut self, script: &str, words: &str) -> String {
        self.send(request(["EVAL", script].into_iter().chain(words.split(' '))));
        self.reply()
    }

    /// Like [`Client::eval`], however slow the machine is. A node gives a script up after four seconds
    /// without a commit. So a second client logs an entry each second, which changes nothing.
    pub(crate) fn eval_patiently(&mut self, script: &str, words: &str) -> String {
        let port = self.stream().peer_addr().expect("the socket is open").port();
        std::thread::scope(|scope| {
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
                    Client::new(port).call("DEL no-such-key");
                }
            });
            eventually("the script runs", || {
                Some(self.eval(script, words)).filter(|it| !it.starts_with("-TRYAGAIN"))
            })
        })
    }

    /// Like [`Client::call`], until the cluster has a leader. Only for commands that may run twice.
    pub(crate) fn insist(&mut self, words: &str) -> String {
        eventually("the cluster answers", || {
            Some(self.call(words)).filter(|it| !it.contains("reaches no majority"))
        })
    }

    pub(crate) fn reply(&mut self) -> String {
        self.try_reply().expect("the server replies")
    }

    /// The next reply, with all its parts.
    pub(crate) fn try_reply(&mut self) -> io::Result<String> {
        let (mut reply, mut missing) = (Vec::new(), 1);
        while missing > 0 {
            let start = reply.len();
            if self.0.read_until(b'\n', &mut reply)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let number = String::from_utf8_lossy(&reply[start + 1..]).trim_end().parse::<u64>();
            match (reply[start], number) {
                (b'$' | b'=', Ok(length)) => {
                    (&mut self.0).take(length + 2).read_to_end(&mut reply)?;
                }
                (b'*' | b'~' | b'>', Ok(count)) => missing += count,
                (b'%', Ok(count)) => missing += 2 * count,
                _ => {}
            }
            missing -= 1;
        }
        Ok(String::from_utf8_lossy(&reply).into_owned())
    }

    /// Sends lines of words, and compares the beginning of the replies.
    pub(crate) fn check(&mut self, conversation: &[(&str, &str)]) {
        for (requests, expected) in conversation {
            self.send(format!("{requests}\r\n"));
            let replies: String = requests.lines().map(|_| self.reply()).collect();
            assert!(replies.starts_with(expected), "{requests}: {replies:?}, not {expected:?}");
        }
    }
}
