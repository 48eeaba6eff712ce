//! Stores models and makes predictions with them.
//!
//! [`ModelConnector`] checks a model's options, publishes what a training job emits, and serves the lookup
//! join that calls an OpenAI server from a stream. [`Prediction`] is `ML_PREDICT` in all other cases. Both
//! get the model as [`thalweg_plan::model`] describes.

#![forbid(unsafe_code)]

mod versions;
mod sink;
mod predictor;
mod trained;
mod onnx;
mod openai;
mod model_file;
mod connector;
mod prediction;

pub use connector::ModelConnector;
pub use prediction::{IsCancelled, Prediction};
