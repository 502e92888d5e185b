//! Generates the function `code_of` for `src/status.rs`. The function maps each error reason to the gRPC code in the
//! reason's protobuf option `code`.

use protox::prost_reflect::DescriptorPool;

use crate::methods::camel_case;

pub fn generate(pool: &DescriptorPool) -> Result<String, String> {
    let reasons = pool.get_enum_by_name("conclave.v1.ErrorReason").ok_or("error_reason.proto is missing")?;
    let option = pool.get_extension_by_name("conclave.v1.code").ok_or("options.proto is missing")?;
    let mut arms = String::new();
    for reason in reasons.values() {
        let options = reason.options();
        let code = options.get_extension(&option);
        let code = code.as_str().filter(|code| !code.is_empty());
        let code = code.ok_or_else(|| format!("{} needs the option `(code)`", reason.name()))?;
        let variant = camel_case(reason.name().trim_start_matches("ERROR_REASON_"));
        arms += &format!("ErrorReason::{variant} => Code::{},\n", camel_case(code));
    }
    Ok(format!(
        "/// Returns the gRPC code of a reason. [`ApiError::request_too_large`] is the one exception.
        pub fn code_of(reason: ErrorReason) -> Code {{ match reason {{ {arms} }} }}"
    ))
}
