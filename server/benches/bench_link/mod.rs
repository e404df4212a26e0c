//! The benchmarks' client. It speaks just enough of two protocols, so it costs each server about the same.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const VALUE: [u8; 256] = [b'x'; 256];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Redis,
    Etcd,
}

/// A connection that speaks the Redis protocol, or etcd's gRPC over HTTP/2.
pub(crate) struct BenchLink {
    stream: BufReader<TcpStream>,
    /// The next stream of HTTP/2. `None` for the Redis protocol.
    next: Option<u32>,
    buffer: Vec<u8>,
}

impl BenchLink {
    pub(crate) async fn open(port: u16, dialect: Dialect) -> io::Result<BenchLink> {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.set_nodelay(true)?;
        if dialect == Dialect::Etcd {
            // The preface, empty settings, and a window of 1 GiB, which lasts for a turn.
            let window = frame(8, 0, 0, &(1_u32 << 30).to_be_bytes());
            stream
                .write_all(
                    &[&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(4, 0, 0, &[]), &window]
                        .concat(),
                )
                .await?;
        }
        Ok(BenchLink {
            stream: BufReader::new(stream),
            next: (dialect == Dialect::Etcd).then_some(1),
            buffer: Vec::new(),
        })
    }

    /// Writes a key of nine bytes or reads it, linearizably. Fails if the server refuses.
    pub(crate) async fn ask(&mut self, key: &[u8], writes: bool) -> io::Result<()> {
        if let Some(stream) = self.next {
            self.next = Some(stream + 2);
            return self.ask_etcd(stream, key, writes).await;
        }
        let request = match writes {
            true => {
                [&b"*3\r\n$3\r\nSET\r\n$9\r\n"[..], key, b"\r\n$256\r\n", &VALUE, b"\r\n"].concat()
            }
            false => [&b"*2\r\n$3\r\nGET\r\n$9\r\n"[..], key, b"\r\n"].concat(),
        };
        self.stream.write_all(&request).await?;
        self.buffer.clear();
        self.stream.read_until(b'\n', &mut self.buffer).await?;
        match &self.buffer[..] {
            b"+OK\r\n" | b"$-1\r\n" => Ok(()),
            b"$256\r\n" => self.stream.read_exact(&mut [0; 258]).await.map(drop),
            other => Err(io::Error::other(String::from_utf8_lossy(other).into_owned())),
        }
    }

    async fn ask_etcd(&mut self, stream: u32, key: &[u8], writes: bool) -> io::Result<()> {
        let path = if writes { "/etcdserverpb.KV/Put" } else { "/etcdserverpb.KV/Range" };
        // HPACK: POST and http by their numbers, then the path, the authority and the content type as text.
        let headers = [
            &[0x83, 0x86, 0x04, path.len() as u8],
            path.as_bytes(),
            b"\x01\x04etcd\x0f\x10\x10application/grpc",
        ];
        // Protobuf: the key is field 1, and the value field 2.
        let value = if writes { [&[0x12, 0x80, 0x02][..], &VALUE].concat() } else { Vec::new() };
        let message = [&[0x0a, key.len() as u8], key, &value].concat();
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        self.stream
            .write_all(
                &[frame(1, 4, stream, &headers.concat()), frame(0, 1, stream, &body)].concat(),
            )
            .await?;
        let mut has_answer = false;
        loop {
            let mut head = [0; 9];
            self.stream.read_exact(&mut head).await?;
            self.buffer.resize(u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize, 0);
            self.stream.read_exact(&mut self.buffer).await?;
            // By the frame's type, and its flag for an acknowledgement or the end of a stream.
            match (head[3], head[4] & 1) {
                (0, _) => has_answer = true,
                (1, 1) if has_answer => return Ok(()),
                (1, 1) | (3 | 7, _) => return Err(io::Error::other("etcd has refused a request")),
                (4, 0) => self.stream.write_all(&frame(4, 1, 0, &[])).await?,
                (6, 0) => self.stream.write_all(&frame(6, 1, 0, &self.buffer)).await?,
                _ => {}
            }
        }
    }
}

/// A frame of HTTP/2.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload]
        .concat()
}
