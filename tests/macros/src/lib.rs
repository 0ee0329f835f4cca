//! Attributes that turn one async function into a test per database or broker.
//!
//! `hare_seaorm_tests` re-exports them. Each attribute replaces the function with a module of the
//! same name, so a test is named `FUNCTION::postgres`, `FUNCTION::sqlite` and so on. The body is
//! compiled once, however many tests call it. Each of these tests runs in its own process.
//!
//! Without the feature `full`, as in a plain `cargo test`, only the `sqlite` tests run. The others
//! are ignored.

use proc_macro::TokenStream;
use proc_macro2::{Group, Ident, Span};
use quote::quote;
use syn::parse::{Nothing, Parse, ParseStream};
use syn::{Attribute, ItemFn, Token, parenthesized, parse_macro_input, parse_quote};

/// Runs a test on PostgreSQL, MariaDB, MySQL and SQLite.
///
/// The parameter's type names a *fixture*, such as `TestDb`, `Empty` or `Shop`. The parameter's
/// value is the result of the fixture's `async fn make(backend: Backend)`.
///
/// ```text
/// #[on_every_backend]
/// async fn events_are_delivered_in_sequence(t: TestDb) { .. }
/// ```
#[proc_macro_attribute]
pub fn on_every_backend(arguments: TokenStream, item: TokenStream) -> TokenStream {
    parse_macro_input!(arguments as Nothing);
    on_backends(quote!(postgres, mariadb, mysql, sqlite).into(), item)
}

/// Like [`macro@on_every_backend`], on the listed backends only.
///
/// The backends are `postgres`, `postgres18`, `mariadb`, `mysql` and `sqlite`. A SQLite test that
/// needs a broker or an installed program uses `sqlite_with_services` instead, which a plain
/// `cargo test` ignores.
///
/// ```text
/// #[on_backends(postgres, mariadb, mysql)]
/// async fn a_second_session_waits_for_the_lock(t: Shop) { .. }
/// ```
///
/// Backends in `matrix(..)` only repeat what the others test. Their tests are named
/// `FUNCTION::matrix::BACKEND`, which `scripts/matrix` runs and `scripts/test` leaves out.
///
/// ```text
/// #[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
/// async fn a_failed_delivery_is_retried(t: TestDb) { .. }
/// ```
#[proc_macro_attribute]
pub fn on_backends(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let backends = parse_macro_input!(arguments as Backends);
    let test = parse_macro_input!(item as TestFunction);
    backend_tests(&backends, &test)
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}

/// Runs a test on each of taskiq's brokers, each time with a different database.
///
/// `Broker` and `Kind` from `tests/transports/taskiq` must be in scope.
///
/// ```text
/// #[on_every_broker]
/// async fn a_worker_runs_the_task(broker: Broker, t: TestDb) { .. }
/// ```
#[proc_macro_attribute]
pub fn on_every_broker(arguments: TokenStream, item: TokenStream) -> TokenStream {
    parse_macro_input!(arguments as Nothing);
    let TestFunction {
        attributes,
        name,
        parameters,
        body,
    } = parse_macro_input!(item as TestFunction);
    let cases = [
        (quote!(redis_list), quote!(List), quote!(Postgres)),
        (quote!(redis_stream), quote!(Stream), quote!(MariaDb)),
        (quote!(rabbitmq), quote!(RabbitMq), quote!(Sqlite)),
    ];
    let tests = cases.map(|(case, kind, backend)| {
        quote! {
            #[test]
            fn #case() {
                ::hare_seaorm_tests::database::run_test(Box::pin(async {
                    let broker = Broker::new(Kind::#kind);
                    let backend = ::hare_seaorm_tests::Backend::#backend;
                    run(broker, ::hare_seaorm_tests::TestDb::new(backend).await).await;
                }));
            }
        }
    });
    quote! {
        #(#attributes)*
        mod #name {
            use super::*;

            async fn run(#parameters) #body

            #(#tests)*
        }
    }
    .into()
}

/// Marks a `#[test]` or `#[tokio::test]` that needs a server or an installed program.
///
/// A plain `cargo test` ignores it. It is named `FUNCTION::with_services`, so that `scripts/test`
/// can select it by name. This attribute must come first.
#[proc_macro_attribute]
pub fn needs_services(arguments: TokenStream, item: TokenStream) -> TokenStream {
    parse_macro_input!(arguments as Nothing);
    let mut test = parse_macro_input!(item as ItemFn);
    let case = Ident::new("with_services", test.sig.ident.span());
    let name = std::mem::replace(&mut test.sig.ident, case);
    let ignore = ignore_unless_full("needs services");
    quote!(mod #name { use super::*; #ignore #test }).into()
}

/// Runs a `#[test]` or `#[tokio::test]` in its own process, because it uses process-wide state.
///
/// This attribute must come last, after `#[tokio::test]` has made the function synchronous.
#[proc_macro_attribute]
pub fn own_process(arguments: TokenStream, item: TokenStream) -> TokenStream {
    parse_macro_input!(arguments as Nothing);
    let mut test = parse_macro_input!(item as ItemFn);
    let body = &test.block;
    *test.block = parse_quote!({ ::hare_seaorm_tests::process::in_own_process(|| #body) });
    quote!(#test).into()
}

/// Returns an `#[ignore]` attribute, or nothing with the feature `full`.
fn ignore_unless_full(reason: &str) -> Option<proc_macro2::TokenStream> {
    let message = format!("{reason}: run scripts/test");
    (!cfg!(feature = "full")).then(|| quote!(#[ignore = #message]))
}

/// The arguments of [`macro@on_backends`].
struct Backends {
    always: Vec<Ident>,
    matrix: Vec<Ident>,
}

impl Parse for Backends {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let (mut always, mut matrix) = (Vec::new(), Vec::new());
        while !input.is_empty() {
            let name: Ident = input.parse()?;
            if name == "matrix" {
                let list;
                parenthesized!(list in input);
                matrix.extend(list.parse_terminated(Ident::parse, Token![,])?);
            } else {
                always.push(name);
            }
            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        if always.is_empty() {
            return Err(input.error("list at least one backend outside `matrix(..)`"));
        }
        Ok(Self { always, matrix })
    }
}

/// An `async fn` without a return type. The body is not parsed, which saves compile time.
struct TestFunction {
    attributes: Vec<Attribute>,
    name: Ident,
    parameters: proc_macro2::TokenStream,
    body: Group,
}

impl Parse for TestFunction {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let attributes = input.call(Attribute::parse_outer)?;
        input.parse::<Token![async]>()?;
        input.parse::<Token![fn]>()?;
        let name = input.parse()?;
        let parameters;
        parenthesized!(parameters in input);
        Ok(Self {
            attributes,
            name,
            parameters: parameters.parse()?,
            body: input.parse()?,
        })
    }
}

/// The only parameter of a database test, such as `t: Shop`.
struct FixtureParameter {
    name: Ident,
    fixture: Ident,
}

impl Parse for FixtureParameter {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let name = input.parse()?;
        input.parse::<Token![:]>()?;
        let fixture = input.parse()?;
        // rustfmt adds a comma if it wraps the signature.
        input.parse::<Option<Token![,]>>()?;
        Ok(Self { name, fixture })
    }
}

/// Generates a module with one test per backend.
fn backend_tests(
    backends: &Backends,
    test: &TestFunction,
) -> syn::Result<proc_macro2::TokenStream> {
    let TestFunction {
        attributes,
        name,
        parameters,
        body,
    } = test;
    let FixtureParameter {
        name: parameter,
        fixture,
    } = syn::parse2(parameters.clone())?;
    // `#[ignore]` belongs on each test. Other attributes, such as comments, stay on the module.
    let (ignore, attributes): (Vec<_>, Vec<_>) = attributes
        .iter()
        .partition(|attribute| attribute.path().is_ident("ignore"));
    let ignore = |backend: &Ident| match backend.to_string().as_str() {
        _ if !ignore.is_empty() => Some(quote!(#(#ignore)*)),
        "sqlite" => None,
        "sqlite_with_services" => ignore_unless_full("needs services"),
        server => ignore_unless_full(&format!("needs {server}")),
    };
    let tests = |names: &[Ident]| {
        let ignore = names.iter().map(ignore);
        let values = names.iter().map(backend_value);
        let values = values.collect::<syn::Result<Vec<_>>>()?;
        syn::Result::Ok(quote! {
            #(
                #[test]
                #ignore
                fn #names() {
                    on_backend(::hare_seaorm_tests::#values);
                }
            )*
        })
    };
    let (always, matrix) = (tests(&backends.always)?, tests(&backends.matrix)?);
    let matrix =
        (!matrix.is_empty()).then(|| quote!(mod matrix { use super::on_backend; #matrix }));
    // Hygienic, so that the body cannot see it.
    let backend = Ident::new("backend", Span::mixed_site());
    Ok(quote! {
        #(#attributes)*
        mod #name {
            use super::*;

            fn on_backend(#backend: ::hare_seaorm_tests::Backend) {
                ::hare_seaorm_tests::database::run_test(Box::pin(async move {
                    let #parameter = #fixture::make(#backend).await;
                    #body
                }));
            }

            #always
            #matrix
        }
    })
}

/// Returns the expression for a backend's `Backend`, as a path within `hare_seaorm_tests`.
fn backend_value(name: &Ident) -> syn::Result<proc_macro2::TokenStream> {
    Ok(match name.to_string().as_str() {
        "postgres" => quote!(database::postgres(false)),
        "postgres18" => quote!(database::postgres(true)),
        "mariadb" => quote!(Backend::MariaDb),
        "mysql" => quote!(Backend::MySql),
        "sqlite" | "sqlite_with_services" => quote!(Backend::Sqlite),
        unknown => {
            let message = format!(
                "unknown backend `{unknown}`; use `postgres`, `postgres18`, `mariadb`, `mysql`, \
                 `sqlite` or `sqlite_with_services`"
            );
            return Err(syn::Error::new(name.span(), message));
        }
    })
}
