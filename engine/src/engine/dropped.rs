//! Closes an engine whose last handle was dropped in one of its own callbacks.

#![forbid(unsafe_code)]

use super::Engine;
use crate::io::start_thread;
use crate::sync::Mutex;
use std::sync::Arc;
use std::sync::mpsc::channel;

impl Engine {
    /// Has another thread close the engine, if it is open: this one does the engine's work just now.
    pub(super) fn close_elsewhere(&mut self) {
        let open = self.open.get_mut().take();
        if open.is_none() {
            return;
        }
        let engine =
            Engine { core: Arc::clone(&self.core), open: Mutex::new(open), host: self.host.take() };
        // Sent only when the thread is there: what a spawn refuses is dropped, and that would end up here.
        let (sender, receiver) = channel::<Engine>();
        let close = move || drop(receiver.recv());
        match start_thread("loglane-close", close) {
            Ok(_) => drop(sender.send(engine)),
            Err(error) => {
                tracing::error!(%error, dir = %engine.dir().display(), "not closed; the next open recovers");
                // Its threads go on, so the directory stays locked until the process ends.
                std::mem::forget(engine);
            }
        }
    }
}
