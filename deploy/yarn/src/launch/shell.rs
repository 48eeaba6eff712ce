//! Quoting for the script that a NodeManager writes to start a container.
//!
//! The NodeManager replaces `{{`, `}}`, `<LOG_DIR>` and `<CPS>`, then pastes the text unescaped into
//! `export NAME="value"`, `ln -sf "file" "link"` and `exec /bin/bash -c "command"`.

/// Quotes a word of the command, so that it reaches the process unchanged.
pub fn argument(word: &str) -> String {
    let mut quoted = String::from("'");
    for character in word.chars() {
        match character {
            '\'' => quoted.push_str(r"'\\''"),
            '"' | '$' | '`' | '\\' => quoted.extend(['\\', character]),
            // Empty quotes break up the NodeManager's placeholders.
            '{' | '}' | '<' => quoted.extend([character, '\'', '\'']),
            _ => quoted.push(character),
        }
    }
    quoted + "'"
}

/// Escapes the value of a variable. References such as `$PATH` are left for the node to expand.
pub fn variable(value: &str) -> String {
    value.replace('\\', r"\\").replace('"', "\\\"").replace('`', r"\`").replace("$(", r"\$(")
}

pub fn is_variable_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
}

/// Returns whether a file name is safe in both HDFS and the script.
pub fn is_file_name(name: &str) -> bool {
    !name.is_empty()
        && !name.contains(|character: char| character.is_control() || "\"$`\\:*".contains(character))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn run_as_node_manager(value: &str, command: &str) -> String {
        let script = format!("N=node; export V=\"{value}\"; exec /bin/bash -c \"{command}\"");
        let script = script.replace("{{", "$").replace("}}", "").replace("<LOG_DIR>", "/logs");
        String::from_utf8(Command::new("bash").args(["-c", &script]).output().unwrap().stdout).unwrap()
    }

    #[test]
    fn arguments_survive_both_shells() {
        for word in ["", "a b", "it's", "\"q\"", "$N `echo` $(echo)", "\\", "\\\n", "{{N}}<LOG_DIR>", "*;é!"]
        {
            assert_eq!(
                run_as_node_manager("", &format!("printf %s. {}", argument(word))),
                format!("{word}.")
            );
        }
    }

    #[test]
    fn variables_expand_references_only() {
        let value = variable(r#"$N:${N} "a" `echo` $(echo) \"#);
        assert_eq!(run_as_node_manager(&value, "printenv V"), "node:node \"a\" `echo` $(echo) \\\n");
    }
}
