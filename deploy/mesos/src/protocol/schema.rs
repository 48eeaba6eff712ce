//! The macros that declare messages, enums and ids in the shape of a `.proto` file.
//!
//! Prost's derive would make every enum an `i32`, and JSON would need a second set of attributes. These
//! macros give both encodings from one line per field, and call the same functions of prost.

/// Declares messages. A field is `number name: Type`, and its name is also its JSON key.
macro_rules! messages {
    ($(
        $(#[$meta:meta])*
        $vis:vis struct $name:ident { $($(#[$doc:meta])* $number:literal $field:ident: $type:ty,)* }
    )*) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, Default, PartialEq)]
        $vis struct $name { $($(#[$doc])* pub $field: $type,)* }

        #[allow(unused, reason = "a message may have no fields")]
        const _: () = {
            use prost::encoding::{self, DecodeContext, WireType};
            use serde_json::Value as Json;
            use $crate::protocol::{field::{Field, Input, Value}, schema};

            impl prost::Message for $name {
                fn encode_raw(&self, out: &mut impl bytes::BufMut) {
                    $(self.$field.values().iter().for_each(|value| value.write($number, out));)*
                }

                fn encoded_len(&self) -> usize {
                    0 $(+ self.$field.values().iter().map(|value| value.length($number)).sum::<usize>())*
                }

                fn merge_field(
                    &mut self,
                    number: u32,
                    wire_type: WireType,
                    buffer: &mut impl bytes::Buf,
                    context: DecodeContext,
                ) -> Result<(), prost::DecodeError> {
                    match number {
                        $($number => self.$field.slot().read(Input { buffer, wire_type, context }),)*
                        _ => encoding::skip_field(wire_type, number, buffer, context),
                    }
                }

                fn clear(&mut self) {
                    *self = Self::default();
                }
            }

            impl Value for $name {
                fn write(&self, number: u32, out: &mut impl bytes::BufMut) {
                    encoding::message::encode(number, self, out);
                }

                fn length(&self, number: u32) -> usize {
                    encoding::message::encoded_len(number, self)
                }

                fn read(&mut self, input: Input<impl bytes::Buf>) -> Result<(), prost::DecodeError> {
                    encoding::message::merge(input.wire_type, self, input.buffer, input.context)
                }

                fn to_json(&self) -> Json {
                    schema::object([$((stringify!($field), self.$field.field_to_json()),)*])
                }

                fn from_json(json: &Json) -> Result<Self, String> {
                    Ok(Self { $($field: schema::member(json, stringify!($field))?,)* })
                }
            }
        };
    )*};
}

/// Declares enums. A variant is `number Variant = "JSON_NAME"`. Each enum also gets `Unrecognized`.
macro_rules! enums {
    ($(
        $(#[$meta:meta])*
        $vis:vis enum $name:ident { $($(#[$doc:meta])* $number:literal $variant:ident = $text:literal,)* }
    )*) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        $vis enum $name {
            $($(#[$doc])* $variant = $number,)*
            /// Absent, or a value that is not listed here.
            #[default]
            Unrecognized = -1,
        }

        /// Shows Mesos's name for the value.
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
                f.pad(match self {
                    $(Self::$variant => $text,)*
                    Self::Unrecognized => "UNRECOGNIZED",
                })
            }
        }

        impl $crate::protocol::field::Value for $name {
            fn write(&self, number: u32, out: &mut impl bytes::BufMut) {
                (*self as i32).write(number, out);
            }

            fn length(&self, number: u32) -> usize {
                (*self as i32).length(number)
            }

            fn read(
                &mut self,
                input: $crate::protocol::field::Input<impl bytes::Buf>,
            ) -> Result<(), prost::DecodeError> {
                let mut number = 0_i32;
                number.read(input)?;
                *self = match number {
                    $($number => Self::$variant,)*
                    _ => Self::Unrecognized,
                };
                Ok(())
            }

            fn to_json(&self) -> serde_json::Value {
                self.to_string().into()
            }

            fn from_json(json: &serde_json::Value) -> Result<Self, String> {
                Ok(match json.as_str().ok_or("expected the name of an enum value")? {
                    $($text => Self::$variant,)*
                    _ => Self::Unrecognized,
                })
            }
        }
    )*};
}

/// Declares ids: messages with one string, which serde stores as that string.
macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident,)*) => {$(
        $crate::protocol::schema::messages! {
            $(#[$doc])*
            #[derive(Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
            #[serde(transparent)]
            pub struct $name { 1 value: String, }
        }

        impl<T: Into<String>> From<T> for $name {
            fn from(value: T) -> Self {
                Self { value: value.into() }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
                f.pad(&self.value)
            }
        }
    )*};
}

pub(super) use {enums, ids, messages};

use serde_json::Value as Json;

use super::field::Field;

/// Makes a JSON object of the fields that are set.
pub(super) fn object<const N: usize>(fields: [(&str, Option<Json>); N]) -> Json {
    let set = fields.into_iter().filter_map(|(name, json)| Some((key(name).to_owned(), json?)));
    Json::Object(set.collect())
}

/// Reads one field of a JSON object. `null` means unset.
pub(super) fn member<F: Field>(json: &Json, name: &str) -> Result<F, String> {
    match json.as_object().ok_or("expected an object")?.get(key(name)) {
        None | Some(Json::Null) => Ok(F::default()),
        Some(json) => F::field_from_json(json).map_err(|error| format!("{}: {error}", key(name))),
    }
}

/// `type` is a keyword in Rust, so such a field is named `kind`.
fn key(field: &str) -> &str {
    if field == "kind" { "type" } else { field }
}
