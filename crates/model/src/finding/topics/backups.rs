//! The topics of backups.

topics! {
    /// The backup lacks a stream, a consumer or messages that its source had.
    INCOMPLETE_BACKUP: Incomplete = "incomplete-backup";
    /// The account has no stream, or one of several streams that `--include` names does not exist.
    NO_STREAMS: Incomplete = "no-streams";
    /// Workers finished jobs faster than the backup could read them, so a job that they kept passing on can be missing.
    JOBS_IN_TRANSIT: Incomplete = "jobs-in-transit";
    /// The resolver can't list its accounts, so the backup has only the JWTs that the servers have loaded.
    UNLISTED_JWTS: Incomplete = "unlisted-jwts";
    /// A pattern of `--include` selects no stream.
    UNUSED_PATTERN: Information = "unused-pattern";
    /// How the backup was taken.
    BACKUP_REMARK: Information = "backup-remark";
}
