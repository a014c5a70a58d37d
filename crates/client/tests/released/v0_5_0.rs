//! Uses what 0.5.0 added. Frozen: change the library, not this file.

use std::fmt::Debug;
use std::path::PathBuf;
use std::time::SystemTime;

use client::{
    Client, Error, ExportLoginRequest, ExportedLogin, Login, MemberView, Progress, SavedValue, Sink,
};
use proto::v1;

use crate::{any, wait};

fn client() {
    let _: Result<(), Error> = wait(any::<&Client>().prove_mirror(any::<v1::ProveMirrorRequest>()));
    let _: Result<(), Error> = wait(any::<&Client>().set_settings(any::<v1::SetSettingsRequest>()));
    let _: Result<bool, Error> = wait(any::<&Client>().report_protected(any::<v1::ReportProtectedRequest>()));
}

fn error() {
    let _: bool = any::<&Error>().is_cluster_recovered();
}

fn export_login_request() {
    let _: ExportLoginRequest = ExportLoginRequest::new(any::<PathBuf>());
}

fn exported_login() {
    let _: &String = &any::<&ExportedLogin>().server_name;
    let _: &SystemTime = &any::<&ExportedLogin>().expires;
}

fn login() {
    let _: Result<ExportedLogin, Error> = any::<&Login>().export(any::<ExportLoginRequest>());
}

fn member_view() {
    let _: Option<String> = any::<&MemberView>().files_to_fetch();
}

fn saved_value() {
    let _: SavedValue<'_, _> = SavedValue::new(any::<&v1::BackupRecord>(), any::<Option<tokio::fs::File>>());
}

fn sink() {
    let _: Result<(), Error> =
        wait(any::<&mut Sink>().write_saved(any::<SavedValue<'_, tokio::fs::File>>(), any::<Progress<'_>>()));
}

fn traits()
where
    ExportLoginRequest: Clone + Debug,
    ExportedLogin: Clone + Debug,
{
}
