//! The flag `-P`, which gives a script's parameters their values.

use thalweg_graph::{
    Options,
    parameters::{Parameters, check_name},
};

/// The values of a script's parameters.
#[derive(Debug, clap::Args)]
pub struct ParameterArgs {
    /// Gives the script's `@NAME` a value, which is bound as a string and never read as SQL
    #[arg(short = 'P', long = "parameter", value_name = "NAME=VALUE", value_parser = name_and_value)]
    parameter: Vec<(String, String)>,
}

impl ParameterArgs {
    /// Returns the parameters. Of two values for one name, the later holds.
    pub fn values(&self) -> Parameters {
        Parameters(self.parameter.iter().cloned().collect())
    }

    /// Returns `options` with these parameters added.
    pub fn added_to(&self, options: &Options) -> Options {
        options.overridden_by(&self.values().to_options())
    }
}

fn name_and_value(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected `name=value`")?;
    check_name(name).map(|()| (name.to_owned(), value.to_owned()))
}
