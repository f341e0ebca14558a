//! Starts tasks of Tokio with little code.
//!
//! Tokio compiles about 50 functions for each type of task. Here, the work and its result are boxed, so all tasks share them.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinHandle};

type AnyOutput = Box<dyn Any + Send>;

/// Like [`JoinHandle`]: the task continues if this is dropped.
#[derive(Debug)]
pub struct Task<T> {
    handle: JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for Task<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let unbox = |output: AnyOutput| *output.downcast().expect("the task has boxed this type");
        Pin::new(&mut self.handle).poll(context).map_ok(unbox)
    }
}

/// Like [`tokio::task::spawn_blocking`].
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Task<T> {
    Task {
        handle: spawn_boxed_work(Box::new(move || Box::new(work()))),
        output: PhantomData,
    }
}

fn spawn_boxed_work(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

/// Like [`Handle::spawn`].
pub fn spawn_on<T: Send + 'static>(
    runtime: &Handle,
    future: impl Future<Output = T> + Send + 'static,
) -> Task<T> {
    let boxed = Box::pin(async move { Box::new(future.await) as AnyOutput });
    Task {
        handle: spawn_boxed_future(runtime, boxed),
        output: PhantomData,
    }
}

fn spawn_boxed_future(
    runtime: &Handle,
    future: Pin<Box<dyn Future<Output = AnyOutput> + Send>>,
) -> JoinHandle<AnyOutput> {
    runtime.spawn(future)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tasks_return_their_outputs_and_panics() {
        assert_eq!(spawn_blocking(|| Box::new(7)).await.unwrap(), Box::new(7));
        assert_eq!(
            spawn_on(&Handle::current(), async { "text" })
                .await
                .unwrap(),
            "text"
        );
        let failure = spawn_blocking::<()>(|| panic!("on purpose"))
            .await
            .unwrap_err();
        assert!(failure.is_panic());
    }
}
