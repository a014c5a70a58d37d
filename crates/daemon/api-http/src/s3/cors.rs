//! The S3 calls that get, set and delete a bucket's CORS rules. `crate::cors` applies the rules.

use s3s::{
    S3Request, S3Response, S3Result,
    dto::{
        CORSRule, DeleteBucketCorsInput, DeleteBucketCorsOutput, GetBucketCorsInput, GetBucketCorsOutput,
        PutBucketCorsInput, PutBucketCorsOutput,
    },
    s3_error,
};
use store::{CorsRule, Handle, check_cors};

use super::{Reply, xml_escape::readable};
use crate::errors::to_s3;

pub async fn get(store: &Handle, request: S3Request<GetBucketCorsInput>) -> Reply<GetBucketCorsOutput> {
    let rules = store.cors(&request.input.bucket).await.map_err(to_s3)?;
    if rules.is_empty() {
        return Err(s3_error!(NoSuchCORSConfiguration, "this bucket has no CORS rules"));
    }
    Ok(S3Response::new(GetBucketCorsOutput { cors_rules: Some(rules.into_iter().map(rule_to_s3).collect()) }))
}

pub async fn put(store: &Handle, request: S3Request<PutBucketCorsInput>) -> Reply<PutBucketCorsOutput> {
    let PutBucketCorsInput { bucket, cors_configuration, .. } = request.input;
    let rules = cors_configuration.cors_rules.into_iter().map(rule_from_s3).collect::<S3Result<Vec<_>>>()?;
    if rules.is_empty() {
        return Err(s3_error!(MalformedXML, "the configuration is empty: it must have at least one rule"));
    }
    check_cors(&rules).map_err(|invalid| s3_error!(InvalidRequest, "{invalid}. Nothing was changed"))?;

    store.set_cors(&bucket, rules).await.map_err(to_s3)?;
    Ok(S3Response::new(PutBucketCorsOutput::default()))
}

pub async fn delete(
    store: &Handle,
    request: S3Request<DeleteBucketCorsInput>,
) -> Reply<DeleteBucketCorsOutput> {
    store.set_cors(&request.input.bucket, Vec::new()).await.map_err(to_s3)?;
    Ok(S3Response::new(DeleteBucketCorsOutput::default()))
}

fn rule_from_s3(rule: CORSRule) -> S3Result<CorsRule> {
    let max_age_s = rule.max_age_seconds.map(u32::try_from).transpose();
    Ok(CorsRule {
        id: rule.id,
        origins: rule.allowed_origins,
        methods: rule.allowed_methods,
        headers: rule.allowed_headers.unwrap_or_default(),
        expose_headers: rule.expose_headers.unwrap_or_default(),
        max_age_s: max_age_s.map_err(|_| s3_error!(InvalidRequest, "MaxAgeSeconds must not be negative"))?,
    })
}

fn rule_to_s3(rule: CorsRule) -> CORSRule {
    CORSRule {
        id: rule.id.map(readable),
        allowed_origins: rule.origins,
        allowed_methods: rule.methods,
        allowed_headers: Some(rule.headers),
        expose_headers: Some(rule.expose_headers),
        max_age_seconds: rule.max_age_s.map(|seconds| i32::try_from(seconds).unwrap_or(i32::MAX)),
    }
}
