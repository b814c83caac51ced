//! Idempotent producers. One thread serves all of them and each sends the same records again, so the load takes less CPU than the broker.

use crate::client::{self, Client};
use crate::socket::Socket;
use crate::{Load, VALUE};
use bytes::{Buf as _, BytesMut};
use loglane::format::{BatchBuilder, Codec, crc32c};
use loglane::io::{Clock, SystemClock};
use loglane_protocol::Message as _;
use loglane_protocol::messages::{InitProducerIdRequest, ProduceResponse, ResponseHeader};
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use std::collections::VecDeque;
use std::io::{Cursor, ErrorKind, Read as _, Write as _};
use std::ops::Range;
use std::time::{Duration, Instant};

/// The newest version in which topics have names.
const VERSION: i16 = 12;
/// The positions of the CRC, the two timestamps and the base sequence in a batch. The CRC covers all that follows it.
const CRC: Range<usize> = 17..21;
const TIMESTAMPS: [Range<usize>; 2] = [27..35, 35..43];
const SEQUENCE: Range<usize> = 53..57;
/// A partition number by which the field is found in an encoded request. No name of a topic has these bytes.
const MARKER: i32 = 0x7f7e_7d7c;
/// The load fails if no connection makes progress for so long.
const STALL: Timespec = Timespec { tv_sec: 300, tv_nsec: 0 };

/// Sends batches of so many records for a time. Returns the latency of each request that was answered within it.
pub(crate) fn run(
    load: &Load,
    records: i32,
    in_flight_max: usize,
    time: Duration,
) -> Vec<Duration> {
    let mut producers: Vec<_> =
        (0..load.clients).map(|number| Producer::new(load, number, records)).collect();
    let epoll = epoll::create(CreateFlags::CLOEXEC).unwrap();
    for (producer, number) in producers.iter().zip(0..) {
        let flags = EventFlags::IN | EventFlags::OUT | EventFlags::ET;
        epoll::add(&epoll, &producer.socket.tcp, EventData::new_u64(number), flags).unwrap();
    }
    let (mut events, mut latencies) = (Vec::with_capacity(producers.len()), Vec::new());
    let end = Instant::now() + time;
    while Instant::now() < end || producers.iter().any(|producer| !producer.in_flight.is_empty()) {
        events.clear();
        match epoll::wait(&epoll, rustix::buffer::spare_capacity(&mut events), Some(&STALL)) {
            Err(rustix::io::Errno::INTR) => continue,
            count => assert!(count.unwrap() > 0, "the broker does not answer"),
        }
        for event in &events {
            let (flags, number) = (event.flags, event.data.u64());
            let producer = &mut producers[usize::try_from(number).unwrap()];
            if flags != EventFlags::OUT {
                producer.receive(end, &mut latencies);
            }
            producer.send(in_flight_max, end);
        }
    }
    latencies
}

struct Producer {
    socket: Socket,
    request: Request,
    /// How many bytes of the request the socket has taken.
    written: usize,
    records: i32,
    /// The partitions with their next sequence numbers. The first one gets the next batch.
    partitions: VecDeque<(i32, i32)>,
    /// When each request without a response began.
    in_flight: VecDeque<Instant>,
    input: BytesMut,
}

impl Producer {
    fn new(load: &Load, number: i32, records: i32) -> Producer {
        let (mut client, partitions) = load.connect(number);
        let asked = InitProducerIdRequest::default().with_transactional_id(None);
        let mut batch = BatchBuilder::new(Codec::None);
        // A broker of a cluster may have to ask its controller for ids first.
        client::until("a producer id", || {
            let given = client.call(&asked, 4);
            batch.producer(given.producer_id.0, given.producer_epoch, 0);
            given.error_code == 0 && given.producer_id.0 >= 0
        });
        (0..records).for_each(|_| batch.append(0, None, Some(&VALUE), &[]).unwrap());
        let request = Request::new(&load.topic, batch.build().unwrap());
        client.socket.tcp.set_nonblocking(true).unwrap();
        Producer {
            socket: client.socket,
            written: request.bytes.len(),
            request,
            records,
            partitions: partitions.into_iter().map(|partition| (partition, 0)).collect(),
            in_flight: VecDeque::new(),
            input: BytesMut::new(),
        }
    }

    /// Writes until the socket is full or enough requests are in flight. After `end` it begins no request.
    fn send(&mut self, in_flight_max: usize, end: Instant) {
        loop {
            if self.written == self.request.bytes.len() {
                let now = Instant::now();
                if self.in_flight.len() >= in_flight_max || now >= end {
                    // TLS may hold the end of the last request. Other errors show in the next read.
                    let _ = self.socket.flush();
                    return;
                }
                let (partition, sequence) = self.partitions.pop_front().unwrap();
                self.partitions.push_back((partition, sequence + self.records));
                self.request.address(partition, sequence);
                self.in_flight.push_back(now);
                self.written = 0;
            }
            match self.socket.write(&self.request.bytes[self.written..]) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                written => self.written += written.unwrap(),
            }
        }
    }

    /// Reads the responses that have come, and notes their latencies until `end`.
    fn receive(&mut self, end: Instant, latencies: &mut Vec<Duration>) {
        let mut buffer = [0; 1024];
        loop {
            let read = match self.socket.read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                read => read.unwrap(),
            };
            assert!(read > 0, "the broker has closed the connection");
            self.input.extend_from_slice(&buffer[..read]);
            if read < buffer.len() && self.socket.has_exact_reads() {
                break;
            }
        }
        let now = Instant::now();
        while let Some(size) =
            self.input.first_chunk().map(|size| u32::from_be_bytes(*size) as usize)
            && self.input.len() >= 4 + size
        {
            self.input.advance(4);
            let mut bytes = self.input.split_to(size).freeze();
            ResponseHeader::decode(&mut bytes, ProduceResponse::header_version(VERSION)).unwrap();
            let (code, _) =
                client::produced(&ProduceResponse::decode(&mut bytes, VERSION).unwrap());
            assert_eq!(code, 0, "a batch was refused");
            let began = self.in_flight.pop_front().unwrap();
            latencies.extend((now < end).then(|| now - began));
        }
    }
}

/// An encoded Produce request with one batch.
struct Request {
    bytes: Vec<u8>,
    partition: Range<usize>,
    batch: Range<usize>,
    clock: SystemClock,
}

impl Request {
    fn new(topic: &str, batch: Vec<u8>) -> Request {
        let mut request = client::produce(topic, batch.clone().into()).with_timeout_ms(30_000);
        request.topic_data[0].partition_data[0].index = MARKER;
        let mut encoder = Client::over(Cursor::new(Vec::new()));
        encoder.send(&request, VERSION);
        let bytes = encoder.socket.into_inner();
        let find = |part: &[u8]| {
            let at = bytes.windows(part.len()).position(|there| there == part).unwrap();
            at..at + part.len()
        };
        let (partition, batch) = (find(&MARKER.to_be_bytes()), find(&batch));
        Request { partition, batch, bytes, clock: SystemClock::default() }
    }

    fn address(&mut self, partition: i32, sequence: i32) {
        self.bytes[self.partition.clone()].copy_from_slice(&partition.to_be_bytes());
        let batch = &mut self.bytes[self.batch.clone()];
        batch[SEQUENCE].copy_from_slice(&sequence.to_be_bytes());
        for timestamp in TIMESTAMPS {
            batch[timestamp].copy_from_slice(&self.clock.now_ms().to_be_bytes());
        }
        let crc = crc32c(&batch[CRC.end..]);
        batch[CRC].copy_from_slice(&crc.to_be_bytes());
    }
}
