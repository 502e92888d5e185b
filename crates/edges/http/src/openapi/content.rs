//! Describes the routes that download and upload the bytes of a file.

use serde_json::{Value, json};

use super::schemas::Schemas;
use super::{path_parameters, responses};
use crate::content;
use crate::routes::Routes;

const PATH: &str = "/v1/rooms/{room}/files/{path}";

pub fn add(paths: &mut Value, routes: &Routes, schemas: &mut Schemas) {
    let Some(route) = content::route(routes, PATH) else { return };
    let common = json!({
        "tags": ["FileService"],
        "security": [{"bearer": []}, {"signature": []}],
        "parameters": path_parameters(route, schemas),
        "responses": responses(route, schemas),
    });

    let binary = json!({"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}});
    // A download has its file's own type, but generators return nothing for `*/*` alone.
    let mut any = binary.clone();
    any["*/*"] = json!({});
    let mut get = common.clone();
    get["operationId"] = "DownloadFile".into();
    get["description"] = "Returns the content of a file. Honours Range, If-Range, If-Match and If-None-Match.".into();
    get["responses"]["200"] = json!({"description": "The content.", "content": any});
    get["responses"]["206"] = json!({"description": "The requested range.", "content": any});
    get["responses"]["304"] = json!({"description": "The file has a tag in If-None-Match."});
    get["responses"]["412"] = json!({"description": "The file has no tag in If-Match."});
    get["responses"]["416"] = json!({"description": "The range lies outside the file."});
    paths[PATH]["get"] = get;

    let mut put = common;
    let written = content::written_type(route).map(|message| schemas.reference(&message));
    put["operationId"] = "UploadFile".into();
    put["description"] =
        "Creates or replaces a file of any size. Honours If-Match, `If-None-Match: *` and Content-Digest.".into();
    put["requestBody"] = json!({"content": binary});
    put["responses"]["200"] =
        json!({"description": "The file was written.", "content": {"application/json": {"schema": written}}});
    put["responses"]["412"] = json!({"$ref": "#/components/responses/Problem"});
    paths[PATH]["put"] = put;
}
