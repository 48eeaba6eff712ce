//! `#[derive(Row)]`. The generated code only lists the fields; `thalweg-row` does the work.

#![forbid(unsafe_code)]

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{
    Data, DataEnum, DeriveInput, Error, Field, Fields, LitStr, Result, ext::IdentExt as _, parse_quote,
};

/// Makes a struct with named fields a row, or an enum without fields a string.
///
/// A field may have these attributes:
///
/// - `#[row(name = "column")]` gives it another name in SQL and in state.
/// - `#[row(default)]` gives it its type's default when stored state lacks it.
/// - `#[row(event_time)]` makes it the event time of a query's rows, if there are several timestamps.
#[proc_macro_derive(Row, attributes(row))]
pub fn derive_row(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    derive(syn::parse_macro_input!(input)).unwrap_or_else(Error::into_compile_error).into()
}

fn derive(mut input: DeriveInput) -> Result<TokenStream> {
    let body = match &input.data {
        Data::Struct(data) if matches!(data.fields, Fields::Named(_)) && !data.fields.is_empty() => {
            of_struct(&data.fields.iter().map(Column::of).collect::<Result<Vec<_>>>()?)?
        }
        Data::Enum(data) if data.variants.iter().all(|variant| variant.fields.is_empty()) => of_enum(data),
        _ => {
            let message = "`Row` needs a struct with named fields, or an enum without fields";
            return Err(Error::new_spanned(&input.ident, message));
        }
    };
    input
        .generics
        .type_params_mut()
        .for_each(|parameter| parameter.bounds.push(parse_quote!(::thalweg::row::Row)));
    let (name, (parameters, arguments, bounds)) = (&input.ident, input.generics.split_for_impl());
    Ok(quote! {
        const _: () = {
            use ::thalweg::row::{self as __row, derived as __derived};

            #[automatically_derived]
            impl #parameters __row::Row for #name #arguments #bounds { #body }
        };
    })
}

struct Column<'a> {
    field: &'a Field,
    name: String,
    has_default: bool,
    is_event_time: bool,
}

impl<'a> Column<'a> {
    fn of(field: &'a Field) -> Result<Self> {
        let name = field.ident.iter().map(|ident| ident.unraw().to_string()).collect();
        let mut column = Self { field, name, has_default: false, is_event_time: false };
        for attribute in field.attrs.iter().filter(|attribute| attribute.path().is_ident("row")) {
            attribute.parse_nested_meta(|setting| {
                match setting.path.get_ident().map(ToString::to_string).as_deref() {
                    Some("name") => column.name = setting.value()?.parse::<LitStr>()?.value(),
                    Some("default") => column.has_default = true,
                    Some("event_time") => column.is_event_time = true,
                    _ => return Err(setting.error("expected `name = \"...\"`, `default` or `event_time`")),
                }
                Ok(())
            })?;
        }
        Ok(column)
    }
}

fn of_struct(columns: &[Column<'_>]) -> Result<TokenStream> {
    for (at, column) in columns.iter().enumerate() {
        if columns[..at].iter().any(|earlier| earlier.name == column.name) {
            return Err(Error::new_spanned(column.field, "another field has this name"));
        }
        if column.is_event_time && columns[..at].iter().any(|earlier| earlier.is_event_time) {
            return Err(Error::new_spanned(column.field, "another field is the event time"));
        }
    }
    let fields: Vec<_> = columns.iter().map(|column| &column.field.ident).collect();
    let types: Vec<_> = columns.iter().map(|column| &column.field.ty).collect();
    let names: Vec<_> = columns.iter().map(|column| &column.name).collect();
    let readers: Vec<_> = (0..columns.len()).map(|at| format_ident!("reader{at}")).collect();
    let has_default = columns.iter().map(|column| column.has_default);
    let defaults = columns.iter().map(|column| match column.has_default {
        true => quote!(::std::option::Option::Some(::std::default::Default::default)),
        false => quote!(::std::option::Option::None),
    });
    let event_time = match columns.iter().find(|column| column.is_event_time) {
        Some(Column { name, field: Field { ty, .. }, .. }) => quote! {
            const { ::std::assert!(<#ty as __row::Row>::IS_TIME, "the event time must be a timestamp") };
            ::std::option::Option::Some(#name)
        },
        None => quote!(__derived::only_time(&[#((#names, <#types as __row::Row>::IS_TIME)),*])),
    };
    Ok(quote! {
        const HAS_HEAP: bool = false #(|| <#types as __row::Row>::HAS_HEAP)*;

        fn data_type() -> __derived::DataType {
            __derived::struct_type([#((#names, <#types as __row::Row>::data_type())),*])
        }

        fn write(values: &[::std::option::Option<&Self>]) -> __derived::Result<__derived::ArrayRef> {
            __derived::write_struct(values, [#((#names, __derived::write_field(values, |row| &row.#fields)?)),*])
        }

        fn reader(array: __derived::ArrayRef) -> __derived::Result<impl __row::Reader<Self>> {
            let columns = __derived::Columns::of::<Self>(array)?;
            #(let #readers = columns.reader::<#types>(#names, #defaults)?;)*
            ::std::result::Result::Ok(move |at: usize| -> ::std::result::Result<Self, __row::BadValue> {
                columns.check(at)?;
                ::std::result::Result::Ok(Self { #(#fields: #readers(at)?),* })
            })
        }

        fn rereader(array: __derived::ArrayRef) -> __derived::Result<impl __row::Rereader<Self>> {
            let columns = __derived::Columns::of::<Self>(array)?;
            #(let #readers = columns.rereader::<#types>(#names)?;)*
            ::std::result::Result::Ok(move |at: usize, row: &mut Self| {
                columns.check(at)?;
                #(#readers(at, &mut row.#fields)?;)*
                ::std::result::Result::Ok(())
            })
        }

        fn heap_bytes(&self) -> usize {
            0 #(+ __row::Row::heap_bytes(&self.#fields))*
        }

        fn event_time_field() -> ::std::option::Option<&'static str> {
            #event_time
        }

        fn describe_parts(path: &str, lines: &mut ::std::vec::Vec<::std::string::String>) {
            #(__row::describe::<#types>(&::std::format!("{path}.{}", #names), #has_default, lines);)*
        }
    })
}

fn of_enum(data: &DataEnum) -> TokenStream {
    let variants: Vec<_> = data.variants.iter().map(|variant| &variant.ident).collect();
    let names: Vec<_> = variants.iter().map(|variant| variant.unraw().to_string()).collect();
    let type_name = format!("ENUM({})", names.join(", "));
    quote! {
        const HAS_HEAP: bool = false;

        fn data_type() -> __derived::DataType {
            __derived::DataType::Utf8View
        }

        fn write(values: &[::std::option::Option<&Self>]) -> __derived::Result<__derived::ArrayRef> {
            __derived::write_text(values, |value| match value { #(Self::#variants => #names),* })
        }

        fn reader(array: __derived::ArrayRef) -> __derived::Result<impl __row::Reader<Self>> {
            __derived::text_reader(array, |text| match text {
                #(#names => ::std::option::Option::Some(Self::#variants),)*
                _ => ::std::option::Option::None,
            })
        }

        fn type_name() -> ::std::string::String {
            ::std::string::String::from(#type_name)
        }
    }
}
