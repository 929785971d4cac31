//! A minimal blocking HTTP/1.1 client that keeps its connection open and adds little to a round trip.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use crate::error::BenchError;

/// One connection to an HTTP server that sends `Content-Length`.
pub struct HttpClient(BufReader<TcpStream>);

impl HttpClient {
    /// Connects to a URL of the form `http://host:port`.
    pub fn connect(url: &str) -> Result<HttpClient, BenchError> {
        let connect = || {
            let stream = TcpStream::connect(url.trim_start_matches("http://"))?;
            stream.set_nodelay(true)?;
            Ok(HttpClient(BufReader::new(stream)))
        };
        connect().map_err(BenchError::io(format!("connecting to {url}")))
    }

    /// Sends a request and returns the body of the response. Any status other than 200 is an error.
    pub fn call(&mut self, method: &str, path: &str, body: &str) -> Result<String, BenchError> {
        let (status_line, body) =
            self.exchange(method, path, body).map_err(BenchError::io("sending an HTTP request"))?;
        if !status_line.starts_with("HTTP/1.1 200") {
            return Err(BenchError::Unexpected(format!(
                "{method} {path}: {}: {body}",
                status_line.trim_end()
            )));
        }
        Ok(body)
    }

    fn exchange(&mut self, method: &str, path: &str, body: &str) -> io::Result<(String, String)> {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.0.get_mut().write_all(request.as_bytes())?;
        let (mut status_line, mut header, mut length) = (String::new(), String::new(), 0);
        self.0.read_line(&mut status_line)?;
        while self.0.read_line(&mut header)? > "\r\n".len() {
            if let Some((name, value)) = header.split_once(':')
                && name.eq_ignore_ascii_case("content-length")
            {
                length = value.trim().parse().map_err(io::Error::other)?;
            }
            header.clear();
        }
        let mut body = String::new();
        self.0.by_ref().take(length).read_to_string(&mut body)?;
        Ok((status_line, body))
    }
}
