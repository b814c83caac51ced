//! A simulated process: the [`Runtime`] of its threads, with its small files on the simulated disk.

#![forbid(unsafe_code)]

use super::network::{PORT, SimSocket};
use super::{World, world};
use crate::net::Loops;
use crate::runtime::{Files, JoinHandle, Runtime, Scheduler, Socket};
use loglane::Uuid;
use loglane::io::{Clock, Disk, OpenMode};
use loglane::simulation::Machine;
use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(super) struct Process {
    world: Rc<World>,
    pub(super) id: usize,
    pub(super) node: usize,
    /// Only brokers have one.
    pub(super) storage: Option<Storage>,
    /// It was killed. Its threads go on until they have let go of everything, but nothing that they do reaches the disk or the network.
    is_dead: Cell<bool>,
    /// It is stopped, as by SIGSTOP.
    pub(super) paused_until: Cell<Duration>,
    /// Connections that it has not accepted yet.
    pub(super) backlog: RefCell<Vec<usize>>,
    /// The task that ran last was its event loop.
    pub(super) was_in_loop: Cell<bool>,
    /// The event loops of its server.
    pub(super) loops: RefCell<Option<Arc<Loops>>>,
}

pub(super) struct Storage {
    pub(super) machine: Machine,
    pub(super) disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
}

impl Process {
    pub(super) fn new(node: usize, machine: Option<&Machine>) -> Rc<Process> {
        let world = world();
        let id = world.processes.replace(world.processes.get() + 1);
        let storage = machine.map(|machine| Storage {
            machine: machine.clone(),
            disk: machine.disk(),
            clock: machine.clock(),
        });
        let (is_dead, paused_until, backlog, was_in_loop, loops) = Default::default();
        Rc::new(Process {
            world,
            id,
            node,
            storage,
            is_dead,
            paused_until,
            backlog,
            was_in_loop,
            loops,
        })
    }

    pub(super) fn is_dead(&self) -> bool {
        self.is_dead.get() || self.has_lost_power()
    }

    /// The power went in the middle of a call of the disk, and the supervisor has not noticed yet.
    pub(super) fn has_lost_power(&self) -> bool {
        self.storage.as_ref().is_some_and(|storage| storage.machine.is_dead())
    }

    pub(super) fn kill(&self) {
        self.is_dead.set(true);
        self.paused_until.take();
        // A server that still counts as running would begin a controlled shutdown, and wait a minute for the controller.
        self.loops.take().inspect(|loops| loops.end());
        self.world.wake_all(self.id);
    }

    pub(super) fn set_clock(&self, now: Duration) {
        self.storage.iter().for_each(|storage| storage.machine.advance_to(now));
    }

    pub(super) fn clock(&self) -> Option<Duration> {
        self.storage.as_ref().map(|storage| storage.clock.monotonic())
    }

    pub(super) fn has_work_for_its_loop(&self) -> bool {
        self.storage.is_some() && !self.was_in_loop.take()
    }

    fn disk(&self) -> &dyn Disk {
        &*self.storage.as_ref().unwrap().disk
    }
}

impl Runtime for Process {
    fn now(&self) -> Instant {
        // All deadlines of a killed process have passed, so that it ends soon.
        let skipped = Duration::from_secs(if self.is_dead.get() { 3_600 } else { 0 });
        self.world.start + self.world.now.get() + skipped
    }

    fn random_id(&self) -> Uuid {
        self.world.random_id()
    }

    fn spawn(&self, name: &str, run: Box<dyn FnOnce() + Send>) -> io::Result<JoinHandle> {
        Ok(self.world.spawn(&self.world.process(), name, run))
    }

    fn connect<'a>(
        &self,
        _: &str,
        port: u16,
        attempt: &dyn Fn() -> Box<dyn Fn() -> io::Result<()> + 'a>,
    ) -> io::Result<Box<dyn Socket>> {
        Ok(Box::new(SimSocket::connect(usize::from(port) - PORT, &attempt())?))
    }

    fn files(&self) -> &dyn Files {
        self
    }

    fn scheduler(&self) -> Option<&dyn Scheduler> {
        Some(&*self.world)
    }
}

impl Files for Process {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.disk().open(path, OpenMode::Read)?;
        let mut bytes = vec![0; file.len()? as usize];
        file.read_exact_at(&mut bytes, 0).map(|()| bytes)
    }

    fn replace(&self, path: &Path, bytes: &[u8], _: u32) -> io::Result<()> {
        let new = path.with_extension("tmp");
        let file = self.disk().open(&new, OpenMode::CreateOrTruncate)?;
        file.write_all_at(bytes, 0)?;
        file.sync_data()?;
        self.disk().rename(&new, path)?;
        self.disk().sync_dir(path.parent().unwrap())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match self.disk().stat(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            stat => stat.map(|_| true),
        }
    }

    fn set_marker(&self, path: &Path, is_set: bool) -> io::Result<()> {
        match (self.exists(path)?, is_set) {
            (false, false) => return Ok(()),
            (false, true) => drop(self.disk().open(path, OpenMode::CreateNew)?),
            (true, false) => self.disk().remove_file(path)?,
            (true, true) => {}
        }
        self.disk().sync_dir(path.parent().unwrap())
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk().remove_dir_all(path)
    }
}
