//! The list of operations.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use super::bench::{Bench, Sample};
use super::{Area, Result};

/// The contents of the database when an operation starts.
#[derive(Clone, Copy, PartialEq)]
pub enum Fixture {
    /// Empty tables, which the operation fills itself.
    Empty,
    /// [`Bench::events`] delivered events, their history, as many inbox rows, and a backlog of a
    /// fixed size. The operations share it, so they must change little.
    Stored,
    /// The same events and backlog, with a subscription for each app.
    Subscribed,
}

type Run = Box<dyn Fn(&Bench) -> LocalBoxFuture<'_, Result<Sample>>>;

pub struct Operation {
    pub name: String,
    /// The item whose cost is measured, or `None` for a call.
    pub item: Option<&'static str>,
    pub fixture: Fixture,
    pub run: Run,
    /// One sample per round, for each size.
    pub samples: [Vec<Sample>; 2],
    pub has_failed: bool,
}

#[derive(Default)]
pub struct Table {
    area: &'static str,
    operations: Vec<Operation>,
}

impl Table {
    pub fn collect(areas: &[(&'static str, Area)]) -> Vec<Operation> {
        let mut table = Self::default();
        for &(name, add) in areas {
            table.area = name;
            add(&mut table);
        }
        table.operations
    }

    /// Adds an operation on empty tables, whose cost should be linear in the number of items.
    pub fn per(
        &mut self,
        item: &'static str,
        name: &str,
        run: impl AsyncFn(&Bench) -> Result<Sample> + 'static,
    ) {
        self.push(Some(item), Fixture::Empty, name, Rc::new(run));
    }

    /// Adds a call whose cost should not depend on the stored events of `fixture`.
    pub fn call(
        &mut self,
        fixture: Fixture,
        name: &str,
        run: impl AsyncFn(&Bench) -> Result<Sample> + 'static,
    ) {
        self.push(None, fixture, name, Rc::new(run));
    }

    /// Adds such a call twice: without and with subscriptions.
    pub fn call_on_both(
        &mut self,
        name: &str,
        run: impl AsyncFn(&Bench) -> Result<Sample> + 'static,
    ) {
        let run = Rc::new(run);
        self.push(None, Fixture::Stored, name, Rc::clone(&run));
        let name = format!("{name} (subscribed)");
        self.push(None, Fixture::Subscribed, &name, run);
    }

    fn push(
        &mut self,
        item: Option<&'static str>,
        fixture: Fixture,
        name: &str,
        run: Rc<impl AsyncFn(&Bench) -> Result<Sample> + 'static>,
    ) {
        self.operations.push(Operation {
            name: format!("{}: {name}", self.area),
            item,
            fixture,
            run: Box::new(move |bench| {
                let run = Rc::clone(&run);
                Box::pin(async move { (*run)(bench).await })
            }),
            samples: Default::default(),
            has_failed: false,
        });
    }
}
