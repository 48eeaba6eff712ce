//! Implements `TableProvider::scan` without `#[async_trait]`.
//!
//! Under the lifetime bounds of that attribute, rustc does not reuse its proof that an `Expr` is `Send`
//! (rust-lang/rust#157595). A future that holds the filters then takes about five seconds to compile.

/// Defines the method `scan`. The body returns a future, which should hold the filters only inside other futures
/// that are known to be `Send`.
#[macro_export]
macro_rules! scan_method {
    (|$this:ident, $session:ident, $projection:ident, $filters:ident, $limit:ident| $body:block) => {
        fn scan<'t: 'a, 's: 'a, 'p: 'a, 'f: 'a, 'a>(
            &'t self,
            $session: &'s dyn datafusion::catalog::Session,
            $projection: Option<&'p Vec<usize>>,
            $filters: &'f [datafusion::logical_expr::Expr],
            $limit: Option<usize>,
        ) -> futures::future::BoxFuture<
            'a,
            datafusion::error::Result<std::sync::Arc<dyn datafusion::physical_plan::ExecutionPlan>>,
        > {
            let $this = self;
            Box::pin($body)
        }
    };
}
