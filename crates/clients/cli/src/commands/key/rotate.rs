//! `key rotate`: prints the new secret as `key new` does, or as `camera add` does for a camera's key.

use proto::v1;
use serde_json::json;

use super::{Examples, args::RotateKey, json::RotatedKey, show};
use crate::{
    cluster::connect::connect,
    commands::camera::setup::CameraSetup,
    input::settings::Settings,
    messages::ipv6_hint,
    operands::access_key,
    process::exit::Exit,
    terminal::{console::Console, text::clean},
};
use client::{Error, Kind, NewAccessKey};

pub async fn rotate(args: RotateKey, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let v1::ListAccessKeysResponse { keys, activity } = client.list_access_keys_with_activity().await?;
    let position = access_key::resolve(&args.id, &keys).and_then(|id| {
        let unknown = || format!("there is no access key {}; `rusty-kv key list` shows all", clean(&id));
        keys.iter().position(|key| key.id == id).ok_or_else(unknown)
    });
    let index = match position {
        Ok(index) => index,
        Err(why) => {
            console.json(&json!({"result": "absent", "id": args.id}))?;
            return Ok(console.no("absent", &why));
        }
    };
    let key = &keys[index];

    // Prepare the examples first: after the rotation, no failure may keep the secret from the user.
    let examples = Examples::find(&client, &key.prefix, key.role()).await?;
    let rotations = activity.get(index).map_or(0, |activity| activity.rotations);
    let rotated = client.rotate_access_key(&key.id, rotations).await?;

    let camera = camera_setup(key, &rotated);
    let new_key = NewAccessKey { key: key.clone(), secret: rotated.secret, addresses: rotated.addresses };
    let id = clean(&key.id);
    let name = clean(&key.name);
    let printed = if console.is_json() {
        console.object(&RotatedKey::new(&new_key, camera.as_ref().map(CameraSetup::json)))
    } else if let Some(setup) = camera {
        console.message(&format!("the camera {name} cannot upload until you enter its new password\n"));
        console.data(setup.settings().as_bytes()).inspect(|()| console.message(&setup.notes()))
    } else {
        console.message(&format!("rotated {name}: its old secret, links and sessions no longer work"));
        if key.name == "page" {
            console.message("`rusty-kv page` prints a new link for browsers");
        }
        show(&new_key, &new_key.key.prefix, &examples, console)
    };
    ipv6_hint::show("http", &new_key.addresses, console).await;
    let printed = printed.and_then(|()| console.finish());

    // Other commands end silently at a closed pipe. Here it is an error, because the secret may be lost.
    let unread = || Error::new(Kind::File, "the reader of stdout has gone", "");
    printed.and_then(|()| console.is_read().then_some(Exit::Done).ok_or_else(unread)).map_err(|error| Error {
        message: format!("the access key {id} was rotated, but {}", error.message),
        next: format!("if nobody has its secret, run `rusty-kv key rotate {id}` again"),
        ..error
    })
}

/// Returns the camera's settings with the new secret; `None` if the key belongs to no camera.
fn camera_setup(key: &v1::AccessKey, rotated: &v1::RotateAccessKeyResponse) -> Option<CameraSetup> {
    let name = Some(rotated.camera.clone()).filter(|name| !name.is_empty())?;

    let v1::RotateAccessKeyResponse { secret, node_name, host, http_address, ftp_address, .. } =
        rotated.clone();
    let prefix = String::from_utf8_lossy(&key.prefix).into_owned();
    let camera = Some(v1::Camera { name, prefix, key_id: key.id.clone(), ..Default::default() });
    let added = v1::AddCameraResponse {
        camera,
        secret,
        node_name,
        host,
        http_address,
        ftp_address,
        ..Default::default()
    };
    Some(CameraSetup::new(added))
}
