#include "gateway/service/operations.h"

#include <stdio.h>
#include <string.h>

#include "api/sluice_large.h"
#include "api/sluice_removal.h"
#include "api/sluice_reservation.h"
#include "api/sluice_series.h"
#include "gateway/service/admin/handlers__.h"
#include "gateway/service/admin/quotas.h"
#include "gateway/service/admin/scrub.h"
#include "gateway/service/data/pipeline.h"
#include "gateway/service/inputs/operations.h"

#define NODE_MAX 63u

/* clang-format off */
#define TAKES(...)    (const struct parameter[]){__VA_ARGS__, {0}}
#define QUERY(n, t)   .name = (n), .place = IN_QUERY, .type = PARAMETER_##t
#define PATH(n, t)    .name = (n), .place = IN_PATH, .type = PARAMETER_##t, .required = true
#define MEMBER(n, t)  .name = (n), .place = IN_MEMBER, .type = PARAMETER_##t
#define BODY(n, t)    .name = (n), .place = IN_BODY, .type = PARAMETER_##t
#define RANGE(l, h)   .low = (l), .high = (h)

#define KEY        {PATH("key", KEY)}
#define NAME       {PATH("name", NAME)}
#define POOL       {PATH("prefix", POOL)}
#define NODE       {PATH("id", NUMBER), RANGE(1, NODE_MAX), .hint = "a node's number"}
#define PREFIX     {QUERY("prefix", PREFIX)}
#define AT         {QUERY("at", TIME)}
#define CURSOR     {QUERY("cursor", TEXT)}
#define LABEL      {QUERY("label", TEXTS)}
#define FORCE      {QUERY("force", FLAG)}
#define LIMIT      {QUERY("limit", NUMBER), RANGE(1, LIMIT_PAGE_RECORDS)}
#define ACK        {QUERY("ack", CHOICE), .choices = {"persisted", "delivered"}}
#define CLOCK      {QUERY("clock", CHOICE), .choices = {"platform", "object"}}
#define ANY_CLOCK  {QUERY("clock", CHOICE), .choices = {"platform", "object", "source"}}
#define MIRROR_END {QUERY("prefix", PREFIX), .required = true}, {QUERY("name", NAME), .required = true}, \
                   {QUERY("step", CHOICE), .choices = {"open", "page", "close"}, .required = true}
#define VALUE      {BODY("data", BYTES)}
#define VALUES     {QUERY("data", FLAG)}, {QUERY("truncate", FLAG)}
#define UPLOAD     {QUERY("upload", TEXT), .required = true, .hint = "the ID that POST /v1/uploads/KEY returned"}
#define OFFSET     {QUERY("offset", NUMBER), RANGE(0, SLUICE_LARGE_BYTES_MAX)}
#define PARKED     NAME, {QUERY("key", KEY)}, {QUERY("version", NUMBER), RANGE(1, INT64_MAX)}, {QUERY("pins", DOCUMENT)}
#define HOLDER     {QUERY("holder", TEXT), .required = true, .hint = "1 to 64 letters and digits of your choice"}
#define TOKEN      {PATH("id", NAME)}
#define EXPIRY     {MEMBER("expires_in", TEXT)}, {MEMBER("expires_at", TIME)}
#define SERIES     {QUERY("member", TEXT)}, CLOCK, {QUERY("from", TEXT), .field = "time_from_ns"}, \
                   {QUERY("to", TEXT), .field = "time_to_ns"}, AT, CURSOR
#define STEPS      {QUERY("step", TEXT), .required = true, .hint = "a duration such as 1h", .field = "step_ns"}, \
                   {QUERY("origin", TEXT), .field = "origin_ns"}, {QUERY("gaps", FLAG)}, LIMIT, \
                   {QUERY("time_zone", TEXT)}, {QUERY("increase", FLAG)}, {QUERY("resets", TEXT)}, \
                   {QUERY("states", FLAG)}
#define POINTS     {QUERY("precision", TEXT)}, {QUERY("backfill", FLAG)}, {QUERY("evict", FLAG)}, \
                   {QUERY("replace", FLAG)}, {BODY("points", BYTES)}
#define ADDRESSES  {MEMBER("addresses", TEXTS)}

/* REST tries the paths in this order, so one with a suffix comes before the same one without. */
const struct operation operation_table[] = {
    /* Objects */
    {"getObject", "GET", "/v1/objects/{key}", "/sluice.v1.Store/Get",
     .role = AUTH_READ, .scope = SCOPE_TARGET,
     .parameters = TAKES(KEY, {QUERY("version", NUMBER), RANGE(1, UINT64_MAX)}, AT, ANY_CLOCK,
                         {QUERY("consistency", CHOICE), .choices = {"linearizable", "stable"}}, {QUERY("since", TEXT)})},
    {"putObject", "PUT", "/v1/objects/{key}", "/sluice.v1.Store/Put",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET,
     .parameters = TAKES(KEY, ACK, {QUERY("upload", TEXT)}, OFFSET, {QUERY("copy", TEXT), .field = ""},
                         {QUERY("copy_version", TEXT), .field = ""}, VALUE)},
    {"triggerEvent", "POST", "/v1/objects/{key}", "/sluice.v1.Store/Trigger",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .parameters = TAKES(KEY, ACK, VALUE)},
    {"patchObject", "PATCH", "/v1/objects/{key}", "/sluice.v1.Store/Patch",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .parameters = TAKES(KEY, ACK, VALUE)},
    {"deleteObject", "DELETE", "/v1/objects/{key}", "/sluice.v1.Store/Delete",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .parameters = TAKES(KEY, ACK)},
    {"listObjects", "GET", "/v1/objects", "/sluice.v1.Store/List",
     .role = AUTH_READ, .scope = SCOPE_TARGET,
     .parameters = TAKES(PREFIX, {QUERY("delimiter", TEXT)}, {QUERY("start_after", TEXT)}, LIMIT, CURSOR, AT,
                         ANY_CLOCK, LABEL, {QUERY("gaps", FLAG)}, {QUERY("deleted", FLAG)})},
    {"getHistory", "GET", "/v1/history/{key}", "/sluice.v1.Store/History",
     .role = AUTH_READ, .scope = SCOPE_TARGET,
     .parameters = TAKES(KEY, {QUERY("from", TEXT), .field = "time_from_ns"},
                         {QUERY("to", TEXT), .field = "time_to_ns"}, CLOCK, LIMIT,
                         {QUERY("order", CHOICE), .choices = {"asc", "desc"}, .field = "descending"},
                         {QUERY("cursor", TEXT), .field = ""}, VALUES, LABEL, {QUERY("known", TIME), .field = "known_ns"},
                         {QUERY("step", NUMBER), RANGE(1, INT64_MAX), .field = "step_ns"}, {QUERY("versions", TEXT)})},
    {"getRange", "GET", "/v1/history", "/sluice.v1.Store/Range",
     .role = AUTH_READ, .scope = SCOPE_TARGET,
     .parameters = TAKES(PREFIX, {QUERY("from", TIME), .field = "time_from_ns"},
                         {QUERY("to", TIME), .field = "time_to_ns"}, LIMIT, CURSOR, VALUES, LABEL,
                         {QUERY("gaps", FLAG)}, {QUERY("object_from", TEXT), .field = "object_from_ns"},
                         {QUERY("object_to", TEXT), .field = "object_to_ns"}, {QUERY("exact", FLAG)})},
    {"aggregateKey", "GET", "/v1/aggregates/{key}", "/sluice.v1.Store/Aggregate",
     .role = AUTH_READ, .scope = SCOPE_TARGET, .parameters = TAKES(KEY, SERIES, STEPS)},
    {"aggregatePrefix", "GET", "/v1/aggregates", "/sluice.v1.Store/AggregatePrefix",
     .role = AUTH_READ, .scope = SCOPE_TARGET, .parameters = TAKES(PREFIX, SERIES, STEPS)},
    {"getColumns", "GET", "/v1/columns/{key}", NULL,
     .role = AUTH_READ, .scope = SCOPE_TARGET,
     .parameters = TAKES(KEY, SERIES, {QUERY("limit", NUMBER), RANGE(1, SLUICE_ROWS_MAX)},
                         {QUERY("times_only", FLAG)})},
    {"getDetections", "GET", "/v1/detections/{key}", NULL,
     .role = AUTH_READ, .scope = SCOPE_TARGET,
     .parameters = TAKES(KEY, CLOCK, {QUERY("from", TEXT)}, {QUERY("to", TEXT)}, AT, CURSOR, {QUERY("pause", TEXT)},
                         {QUERY("only", TEXT)}, {QUERY("gaps", FLAG)}, {QUERY("late_since", TEXT)})},
    {"getCause", "GET", "/v1/cause/{key}", "/sluice.v1.Store/Cause",
     .role = AUTH_READ, .scope = SCOPE_TARGET, .run = cause__find,
     .parameters = TAKES(KEY, {QUERY("version", NUMBER), RANGE(1, INT64_MAX)})},
    {"labelVersion", "POST", "/v1/label/{key}", "/sluice.v1.Store/Label",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = labels__change,
     .parameters = TAKES(KEY, {QUERY("version", NUMBER), RANGE(1, INT64_MAX)}, {MEMBER("set", TEXTS)},
                         {MEMBER("remove", TEXTS)})},
    {"call", "POST", "/v1/call/{key}", "/sluice.v1.Store/Call",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET,
     .parameters = TAKES(KEY, {QUERY("result", PREFIX), .required = true, .hint = "the prefix of the result"}, VALUE)},
    {"snapshot", "POST", "/v1/snapshot", "/sluice.v1.Store/Snapshot",
     .role = AUTH_READ, .scope = SCOPE_EACH,
     .parameters = TAKES({MEMBER("keys", TEXTS)}, {MEMBER("prefixes", TEXTS)}, {MEMBER("at", TIME)},
                         {MEMBER("clock", CHOICE), .choices = {"platform", "object", "source"}})},
    {"batch", "POST", "/v1/batch", "/sluice.v1.Store/Batch",
     .role = AUTH_WRITE, .scope = SCOPE_EACH,
     .parameters = TAKES(ACK, {BODY("operations", DOCUMENT), .field = "operations"})},
    {"putMany", "POST", "/v1/bulk", "/sluice.v1.Store/PutMany",
     .role = AUTH_WRITE, .scope = SCOPE_EACH,
     .parameters = TAKES({QUERY("backfill", FLAG)}, {QUERY("evict", FLAG)}, {QUERY("replace", FLAG)},
                         {BODY("records", DOCUMENT), .field = "records"})},
    {"pipeline", "POST", "/v1/pipeline", "/sluice.v1.Store/Pipeline",
     .role = AUTH_WRITE, .scope = SCOPE_EACH, .run = pipeline__run,
     .parameters = TAKES({BODY("pipeline", DOCUMENT), .required = true})},
    {"watch", "GET", "/v1/watch", "/sluice.v1.Store/Watch",
     .role = AUTH_READ, .scope = SCOPE_EACH,
     .parameters = TAKES({QUERY("key", TEXT)}, {QUERY("prefix", TEXT)}, {QUERY("glob", TEXT)},
                         {QUERY("regex", TEXT)}, {QUERY("from", TEXT)}, {QUERY("data", FLAG)}, {QUERY("gaps", FLAG)},
                         {QUERY("events", CHOICE), .choices = {"put", "delete"}}, LABEL,
                         {QUERY("min_size", NUMBER), RANGE(0, SLUICE_LARGE_BYTES_MAX)},
                         {QUERY("max_size", NUMBER), RANGE(0, SLUICE_LARGE_BYTES_MAX)}, {QUERY("content_type", TEXT)})},

    /* InfluxDB's write API. The first parameter names the database. */
    {"influxWrite", "POST", "/write", NULL,
     .role = AUTH_WRITE, .scope = SCOPE_EACH,
     .parameters = TAKES({QUERY("db", TEXT), .required = true}, {QUERY("rp", TEXT)}, {QUERY("u", TEXT)},
                         {QUERY("consistency", TEXT)}, POINTS)},
    {"influxWriteV2", "POST", "/api/v2/write", NULL,
     .role = AUTH_WRITE, .scope = SCOPE_EACH,
     .parameters = TAKES({QUERY("bucket", TEXT), .required = true}, {QUERY("org", TEXT)}, {QUERY("orgID", TEXT)},
                         {QUERY("u", TEXT)}, POINTS)},
    {"influxPing", "GET", "/ping", NULL,
     .scope = SCOPE_PUBLIC,
     .parameters = TAKES({QUERY("verbose", TEXT)}, {QUERY("wait_for_leader", TEXT)}, {QUERY("u", TEXT)})},
    {"influxHealth", "GET", "/health", NULL,
     .scope = SCOPE_PUBLIC},

    /* Prometheus's remote read */
    {"prometheusRead", "POST", "/api/v1/read", NULL,
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .parameters = TAKES({BODY("queries", BYTES)})},

    /* Removal. These have paths of their own, so that no DELETE with a mistyped or empty key becomes one. */
    {"deletePrefix", "POST", "/v1/delete-prefix", "/sluice.v1.Store/DeletePrefix",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = removal__delete_prefix, .many_commits = true,
     .parameters = TAKES({QUERY("prefix", PREFIX), .required = true, .hint = "what the keys to delete start with"},
                         {QUERY("after", TEXT)}, {QUERY("limit", NUMBER), RANGE(1, SLUICE_DELETE_PREFIX_LIMIT)},
                         {QUERY("dry_run", FLAG)})},
    {"purgeObject", "POST", "/v1/purge/{key}", "/sluice.v1.Store/Purge",
     .role = AUTH_ADMIN, .scope = SCOPE_TARGET, .run = removal__purge, .parameters = TAKES(KEY)},
    {"withdraw", "POST", "/v1/withdraw/{key}", "/sluice.v1.Store/Withdraw",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = removal__withdraw, .many_commits = true,
     .parameters = TAKES(KEY, {QUERY("from", TEXT), .field = "time_from"}, {QUERY("to", TEXT), .field = "time_to"},
                         {QUERY("backfill", FLAG)})},

    /* Reservations */
    {"putReservation", "PUT", "/v1/reservations/{key}", "/sluice.v1.Reservations/Put",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = reservation__put,
     .parameters = TAKES(KEY, HOLDER, {QUERY("seconds", NUMBER), RANGE(1, SLUICE_RESERVATION_SECONDS_MAX)})},
    {"deleteReservation", "DELETE", "/v1/reservations/{key}", "/sluice.v1.Reservations/Delete",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = reservation__delete, .parameters = TAKES(KEY, HOLDER)},

    /* Resumable uploads */
    {"getUpload", "GET", "/v1/uploads/{key}", "/sluice.v1.Uploads/Get",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = upload__get, .parameters = TAKES(KEY, UPLOAD)},
    {"createUpload", "POST", "/v1/uploads/{key}", "/sluice.v1.Uploads/Create",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = upload__create, .creates = true,
     .parameters = TAKES(KEY, {QUERY("trial", FLAG)})},
    {"appendToUpload", "PATCH", "/v1/uploads/{key}", "/sluice.v1.Uploads/Append",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = upload__add_chunk,
     .parameters = TAKES(KEY, UPLOAD, OFFSET, VALUE)},
    {"tryUpload", "PUT", "/v1/uploads/{key}", "/sluice.v1.Uploads/Try",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = upload__try,
     .parameters = TAKES(KEY, UPLOAD, {QUERY("step", CHOICE), .choices = {"hold", "try", "end"}, .required = true},
                         {QUERY("content_type", TEXT)})},
    {"abortUpload", "DELETE", "/v1/uploads/{key}", "/sluice.v1.Uploads/Abort",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = upload__delete, .parameters = TAKES(KEY, UPLOAD)},

    /* Backups. REST restores one block per request, and gRPC takes the whole stream. */
    {"backup", "GET", "/v1/backup", "/sluice.v1.Store/Backup",
     .role = AUTH_READ, .scope = SCOPE_EVERYTHING, .audited = true,
     .parameters = TAKES(AT, {QUERY("history", FLAG)}, {QUERY("since", TEXT)}, CURSOR, {QUERY("lambdas", FLAG)},
                         {QUERY("format", NUMBER), RANGE(9, UINT16_MAX), .field = ""},
                         {QUERY("notes", FLAG), .field = ""}, {QUERY("site", FLAG), .field = ""},
                         {QUERY("mirrors", FLAG)}, {QUERY("pipelines", FLAG), .field = ""},
                         {QUERY("whole_site", FLAG)}, {QUERY("tokens", FLAG)}, {QUERY("image", FLAG), .field = ""})},
    {"restore", "POST", "/v1/restore", "/sluice.v1.Store/Restore",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING,
     .parameters = TAKES({QUERY("cut", TEXT), .field = ""}, {QUERY("all_keys", FLAG), .field = ""},
                         {QUERY("step", CHOICE), .choices = {"begin", "end"}, .field = ""},
                         {QUERY("backup", TEXT), .field = ""}, {QUERY("since", TEXT), .field = ""},
                         {QUERY("last", TEXT), .field = ""}, {QUERY("until", TIME), .field = ""},
                         {QUERY("final", FLAG), .field = ""}, {QUERY("token_id", TEXT), .field = ""},
                         {QUERY("waiting", FLAG), .field = ""}, {QUERY("known", TIME), .field = ""},
                         {QUERY("image", CHOICE), .choices = {"begin", "blocks", "end", "backlog"}, .field = ""},
                         {QUERY("omit", TEXT), .field = ""}, {QUERY("paused", FLAG), .field = ""}, VALUE)},

    /* Pools and holds */
    {"getPool", "GET", "/v1/pools/{prefix}", "/sluice.v1.Pools/Get",
     .role = AUTH_READ, .scope = SCOPE_TARGET, .run = pool__get, .parameters = TAKES(POOL)},
    {"putPool", "PUT", "/v1/pools/{prefix}", "/sluice.v1.Pools/Put",
     .role = AUTH_ADMIN, .scope = SCOPE_TARGET, .run = pool__put, .many_commits = true,
     .parameters = TAKES(POOL, {BODY("policy", DOCUMENT), .required = true, .hint = "{} for the defaults"})},
    {"patchPool", "PATCH", "/v1/pools/{prefix}", "/sluice.v1.Pools/Patch",
     .role = AUTH_ADMIN, .scope = SCOPE_TARGET, .run = pool__patch, .many_commits = true,
     .parameters = TAKES(POOL, {BODY("policy", DOCUMENT), .required = true, .hint = "the members to change"})},
    {"deletePool", "DELETE", "/v1/pools/{prefix}", "/sluice.v1.Pools/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_TARGET, .run = pool__delete, .many_commits = true,
     .parameters = TAKES(POOL, FORCE)},
    {"listPools", "GET", "/v1/pools", "/sluice.v1.Pools/List",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = pool__get},
    {"getHold", "GET", "/v1/holds/{name}", "/sluice.v1.Holds/Get",
     .role = AUTH_READ, .scope = SCOPE_EVERYTHING, .run = hold__get, .parameters = TAKES(NAME)},
    {"putHold", "PUT", "/v1/holds/{name}", "/sluice.v1.Holds/Put",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = hold__put, .many_commits = true, .ignores_members = true,
     .parameters = TAKES(NAME, {MEMBER("at", TIME)})},
    {"deleteHold", "DELETE", "/v1/holds/{name}", "/sluice.v1.Holds/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = hold__delete, .parameters = TAKES(NAME)},
    {"listHolds", "GET", "/v1/holds", "/sluice.v1.Holds/List",
     .role = AUTH_READ, .scope = SCOPE_EVERYTHING, .run = hold__get},
    {"createHold", "POST", "/v1/holds", "/sluice.v1.Holds/Create",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = hold__put, .creates = true, .ignores_members = true,
     .many_commits = true,
     .parameters = TAKES({MEMBER("name", NAME), .required = true}, {MEMBER("at", TIME)})},

    /* Quotas */
    {"getQuota", "GET", "/v1/quotas/{prefix}", "/sluice.v1.Quotas/Get",
     .role = AUTH_READ, .scope = SCOPE_TARGET, .run = quotas__get, .parameters = TAKES(POOL)},
    {"putQuota", "PUT", "/v1/quotas/{prefix}", "/sluice.v1.Quotas/Put",
     .role = AUTH_ADMIN, .scope = SCOPE_PARENT, .run = quotas__put,
     .parameters = TAKES(POOL, {BODY("limits", DOCUMENT), .required = true, .hint = "{} for no limits"})},
    {"deleteQuota", "DELETE", "/v1/quotas/{prefix}", "/sluice.v1.Quotas/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_PARENT, .run = quotas__delete, .parameters = TAKES(POOL)},
    {"listQuotas", "GET", "/v1/quotas", "/sluice.v1.Quotas/List",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = quotas__list},

    /* Inputs and expectations */
    {"putHeartbeat", "PUT", "/v1/inputs/{name}", "/sluice.v1.Inputs/Heartbeat",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = inputs__heartbeat, .many_commits = true,
     .parameters = TAKES({PATH("name", POOL)}, {MEMBER("kind", TEXT)}, {MEMBER("error", TEXT)},
                         {MEMBER("every", TEXT), .required = true, .hint = "when the next one is due, such as 25h"})},
    {"dismissInput", "DELETE", "/v1/inputs/{name}", "/sluice.v1.Inputs/Dismiss",
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .run = inputs__dismiss, .audited = true,
     .parameters = TAKES({PATH("name", POOL)})},
    {"listInputs", "GET", "/v1/inputs", "/sluice.v1.Inputs/List",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = inputs__list,
     .parameters = TAKES(PREFIX, {QUERY("state", CHOICE), .choices = {"ok", "silent", "dismissed"}})},
    {"reportProgress", "POST", "/v1/progress/{name}", "/sluice.v1.Inputs/ReportProgress",
     .role = AUTH_WRITE, .scope = SCOPE_ANYWHERE, .run = progress__report,
     .parameters = TAKES({PATH("name", POOL)}, {QUERY("until", TIME), .required = true,
                                                .hint = "the event time up to which the source has sent everything"})},
    {"listProgress", "GET", "/v1/progress", "/sluice.v1.Inputs/ListProgress",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = progress__list,
     .parameters = TAKES(PREFIX, {QUERY("source", POOL)})},
    {"getExpectation", "GET", "/v1/expectations/{prefix}", "/sluice.v1.Expectations/Get",
     .role = AUTH_READ, .scope = SCOPE_TARGET, .run = expectations__get, .parameters = TAKES(POOL)},
    {"putExpectation", "PUT", "/v1/expectations/{prefix}", "/sluice.v1.Expectations/Put",
     .role = AUTH_ADMIN, .scope = SCOPE_TARGET, .run = expectations__put, .many_commits = true,
     .parameters = TAKES(POOL, {MEMBER("every", TEXT)}, {MEMBER("notify", POOL)}, {MEMBER("reset", TEXTS)})},
    {"deleteExpectation", "DELETE", "/v1/expectations/{prefix}", "/sluice.v1.Expectations/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_TARGET, .run = expectations__delete, .parameters = TAKES(POOL)},
    {"listExpectations", "GET", "/v1/expectations", "/sluice.v1.Expectations/List",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = expectations__list},

    /* Alerts and their rules */
    {"listAlerts", "GET", "/v1/alerts", "/sluice.v1.Alerts/List",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = alerts__list,
     .parameters = TAKES({QUERY("rule", NAME)}, {QUERY("key", KEY)}, {QUERY("from", TIME)}, {QUERY("to", TIME)},
                         {QUERY("state", CHOICE), .choices = {"open", "closed", "retracted", "all"}}, LIMIT, CURSOR)},
    {"getRule", "GET", "/v1/rules/{name}", "/sluice.v1.Alerts/GetRule",
     .role = AUTH_READ, .scope = SCOPE_EVERYTHING, .run = rules__get, .parameters = TAKES(NAME)},
    {"putRule", "PUT", "/v1/rules/{name}", "/sluice.v1.Alerts/PutRule",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = rules__put, .many_commits = true,
     .parameters = TAKES(NAME, {BODY("rule", DOCUMENT), .required = true, .hint = "watch, and above, below or equals"})},
    {"deleteRule", "DELETE", "/v1/rules/{name}", "/sluice.v1.Alerts/DeleteRule",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = rules__delete, .parameters = TAKES(NAME)},
    {"listRules", "GET", "/v1/rules", "/sluice.v1.Alerts/ListRules",
     .role = AUTH_READ, .scope = SCOPE_EVERYTHING, .run = rules__get},

    /* Mirrors. The last two are for the gateways of other clusters. */
    {"getMirror", "GET", "/v1/mirrors/{name}", "/sluice.v1.Mirrors/Get",
     .role = AUTH_READ, .scope = SCOPE_EVERYTHING, .run = mirror__get, .parameters = TAKES(NAME)},
    {"putMirror", "PUT", "/v1/mirrors/{name}", "/sluice.v1.Mirrors/Put",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = mirror__put, .many_commits = true,
     .parameters = TAKES(NAME, {BODY("definition", DOCUMENT), .required = true, .hint = "prefix, and to or from"})},
    {"deleteMirror", "DELETE", "/v1/mirrors/{name}", "/sluice.v1.Mirrors/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = mirror__delete, .many_commits = true,
     .parameters = TAKES(NAME, FORCE)},
    {"listMirrors", "GET", "/v1/mirrors", "/sluice.v1.Mirrors/List",
     .role = AUTH_READ, .scope = SCOPE_EVERYTHING, .run = mirror__get},
    {"callMirrorTarget", "POST", "/v1/mirror-targets", NULL,
     .role = AUTH_WRITE, .scope = SCOPE_TARGET, .parameters = TAKES(MIRROR_END, VALUE)},
    {"callMirrorSource", "POST", "/v1/mirror-sources", NULL,
     .role = AUTH_READ, .scope = SCOPE_TARGET, .parameters = TAKES(MIRROR_END, VALUE)},

    /* Lambdas, signing keys and graphs */
    {"enableLambda", "POST", "/v1/lambdas/{name}/enable", "/sluice.v1.Lambdas/Enable",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__enable, .parameters = TAKES(NAME)},
    {"disableLambda", "POST", "/v1/lambdas/{name}/disable", "/sluice.v1.Lambdas/Disable",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__disable, .parameters = TAKES(NAME)},
    {"cancelBackfill", "POST", "/v1/lambdas/{name}/cancel-backfill", "/sluice.v1.Lambdas/CancelBackfill",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__cancel_backfill, .parameters = TAKES(NAME)},
    {"rollbackLambda", "POST", "/v1/lambdas/{name}/rollback", "/sluice.v1.Lambdas/Rollback",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__rollback, .loads_code = true, .parameters = TAKES(NAME)},
    {"shareWithCanary", "POST", "/v1/lambdas/{name}/canary", "/sluice.v1.Lambdas/ShareWithCanary",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = canary__share,
     .parameters = TAKES(NAME, {MEMBER("share", FRACTION), .required = true,
                                .hint = "the canary's part of the keys; promote it to give it all, or delete it"})},
    {"dropCanary", "DELETE", "/v1/lambdas/{name}/canary", "/sluice.v1.Lambdas/DropCanary",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = canary__drop, .parameters = TAKES(NAME)},
    {"promoteCanary", "POST", "/v1/lambdas/{name}/promote", "/sluice.v1.Lambdas/PromoteCanary",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = canary__promote, .parameters = TAKES(NAME)},
    {"replayLambda", "POST", "/v1/lambdas/{name}/replay", "/sluice.v1.Lambdas/Replay",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__replay, .many_commits = true,
     .parameters = TAKES(PARKED)},
    {"skipLambda", "POST", "/v1/lambdas/{name}/skip", "/sluice.v1.Lambdas/Skip",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__skip, .many_commits = true,
     .parameters = TAKES(PARKED)},
    {"configureLambda", "PUT", "/v1/lambdas/{name}/config", "/sluice.v1.Lambdas/Configure",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__configure, .loads_code = true,
     .parameters = TAKES(NAME, {BODY("config", DOCUMENT), .required = true})},
    {"followLambdaLog", "GET", "/v1/lambdas/{name}/log", "/sluice.v1.Lambdas/FollowLog",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .parameters = TAKES(NAME)},
    {"getLambda", "GET", "/v1/lambdas/{name}", "/sluice.v1.Lambdas/Get",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__get, .parameters = TAKES(NAME)},
    {"patchLambda", "PATCH", "/v1/lambdas/{name}", "/sluice.v1.Lambdas/Patch",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__patch, .loads_code = true,
     .parameters = TAKES(NAME, {BODY("manifest", DOCUMENT), .required = true, .hint = "the members to change"})},
    {"deleteLambda", "DELETE", "/v1/lambdas/{name}", "/sluice.v1.Lambdas/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__delete, .many_commits = true,
     .parameters = TAKES(NAME, FORCE)},
    {"listLambdas", "GET", "/v1/lambdas", "/sluice.v1.Lambdas/List",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__get},
    {"uploadLambda", "POST", "/v1/lambdas", "/sluice.v1.Lambdas/Upload",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = lambda__upload, .creates = true, .loads_code = true,
     .parameters = TAKES({QUERY("name", TEXT)}, {BODY("manifest", DOCUMENT)}, {BODY("file", BYTES)},
                         {BODY("filename", TEXT), .field = ""})},
    {"getLambdaKey", "GET", "/v1/lambda-keys/{name}", "/sluice.v1.LambdaKeys/Get",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = key__get, .parameters = TAKES(NAME)},
    {"putLambdaKey", "PUT", "/v1/lambda-keys/{name}", "/sluice.v1.LambdaKeys/Put",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = key__put, .ignores_members = true,
     .parameters = TAKES(NAME, {MEMBER("public_key", TEXT), .required = true,
                                .hint = "what openssl pkey -in KEYFILE -pubout writes"})},
    {"deleteLambdaKey", "DELETE", "/v1/lambda-keys/{name}", "/sluice.v1.LambdaKeys/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = key__delete, .parameters = TAKES(NAME)},
    {"listLambdaKeys", "GET", "/v1/lambda-keys", "/sluice.v1.LambdaKeys/List",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = key__get},
    {"getGraph", "GET", "/v1/graphs/{name}", "/sluice.v1.Graphs/Get",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = graph__get, .parameters = TAKES(NAME)},
    {"putGraph", "PUT", "/v1/graphs/{name}", "/sluice.v1.Graphs/Put",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = graph__put, .loads_code = true,
     .parameters = TAKES(NAME, {BODY("graph", DOCUMENT), .required = true})},
    {"deleteGraph", "DELETE", "/v1/graphs/{name}", "/sluice.v1.Graphs/Delete",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = graph__delete, .many_commits = true,
     .parameters = TAKES(NAME)},
    {"listGraphs", "GET", "/v1/graphs", "/sluice.v1.Graphs/List",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = graph__get},

    /* Tokens and tickets */
    {"expireToken", "POST", "/v1/tokens/{id}/expire", "/sluice.v1.Tokens/Expire",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = token__expire, .parameters = TAKES(TOKEN, EXPIRY)},
    {"revokeToken", "DELETE", "/v1/tokens/{id}", "/sluice.v1.Tokens/Revoke",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = token__revoke, .parameters = TAKES(TOKEN)},
    {"listTokens", "GET", "/v1/tokens", "/sluice.v1.Tokens/List",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = token__list},
    {"createToken", "POST", "/v1/tokens", "/sluice.v1.Tokens/Create",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = token__create, .creates = true,
     .parameters = TAKES({MEMBER("subject", TEXT), .required = true, .hint = "the name of the token's holder"},
                         {MEMBER("grants", TEXTS), .required = true, .hint = "for example [\"write:farm/\"]"}, EXPIRY)},
    {"getCaller", "GET", "/v1/whoami", "/sluice.v1.Tokens/GetCaller",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = token__describe_caller},
    {"createTicket", "POST", "/v1/tickets", "/sluice.v1.Tokens/CreateTicket",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = ticket__create, .creates = true, .audited = true,
     .parameters = TAKES({MEMBER("key", KEY)}, {MEMBER("prefix", TEXT)}, {MEMBER("expires_in", TEXT)})},

    /* The cluster */
    {"replaceNode", "POST", "/v1/cluster/nodes/{id}/replace", "/sluice.v1.Cluster/ReplaceNode",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = nodes__replace,
     .parameters = TAKES(NODE, {MEMBER("with", NUMBER), RANGE(1, NODE_MAX), .field = "with_id"}, ADDRESSES)},
    {"removeNode", "DELETE", "/v1/cluster/nodes/{id}", "/sluice.v1.Cluster/RemoveNode",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = nodes__remove,
     .parameters = TAKES(NODE, FORCE, {QUERY("domain", CHOICE), .choices = {"node", "host", "zone"}})},
    {"addNode", "POST", "/v1/cluster/nodes", "/sluice.v1.Cluster/AddNode",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = nodes__add, .creates = true,
     .parameters = TAKES({MEMBER("id", NUMBER), RANGE(1, NODE_MAX)}, ADDRESSES)},
    {"recoverCluster", "POST", "/v1/cluster/recover", "/sluice.v1.Cluster/Recover",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = nodes__recover,
     .parameters = TAKES({MEMBER("keep", NUMBERS), RANGE(1, NODE_MAX), .required = true},
                         {MEMBER("generation", NUMBER), RANGE(0, INT64_MAX), .required = true,
                          .hint = "the generation that the cluster's status shows"})},
    {"transferLead", "POST", "/v1/cluster/transfer", "/sluice.v1.Cluster/TransferLead",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = nodes__transfer,
     .parameters = TAKES({MEMBER("shard", NUMBER), RANGE(0, UINT32_MAX)},
                         {MEMBER("from", NUMBER), RANGE(1, NODE_MAX), .field = "from_node"},
                         {MEMBER("to", NUMBER), RANGE(1, NODE_MAX), .field = "to_node"})},
    {"enableBalancing", "POST", "/v1/cluster/balancing", "/sluice.v1.Cluster/EnableBalancing",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = nodes__enable_balancing},
    {"disableBalancing", "DELETE", "/v1/cluster/balancing", "/sluice.v1.Cluster/DisableBalancing",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = nodes__disable_balancing},
    {"startScrub", "POST", "/v1/cluster/scrub", "/sluice.v1.Cluster/StartScrub",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = scrubs__start},
    {"getScrub", "GET", "/v1/cluster/scrub", "/sluice.v1.Cluster/GetScrub",
     .role = AUTH_ADMIN, .scope = SCOPE_EVERYTHING, .run = scrubs__get},
    {"preview", "POST", "/v1/preview", "/sluice.v1.Cluster/Preview",
     .role = AUTH_ADMIN, .scope = SCOPE_ANYWHERE, .run = preview__run,
     .parameters = TAKES({BODY("preview", DOCUMENT), .required = true})},
    {"getCluster", "GET", "/v1/cluster", "/sluice.v1.Cluster/Status",
     .role = AUTH_READ, .scope = SCOPE_ANYWHERE, .run = status__cluster},

    /* The gateway itself. gRPC has its standard health and reflection services instead. */
    {"getHealth", "GET", "/healthz", NULL,
     .scope = SCOPE_PUBLIC, .run = status__health},
    {"getReadiness", "GET", "/readyz", NULL,
     .scope = SCOPE_PUBLIC, .run = status__ready,
     .parameters = TAKES({QUERY("require", CHOICE), .choices = {"quorum", "node"}})},
    {"getMetrics", "GET", "/metrics", NULL,
     .role = AUTH_METRICS, .scope = SCOPE_ANYWHERE, .run = status__metrics},
    {"getInterface", "GET", "/openapi.yaml", NULL,
     .scope = SCOPE_PUBLIC},
    {"getConsole", "GET", "/", NULL,
     .scope = SCOPE_PUBLIC},
    {"getConsoleFile", "GET", "/console/{file}", NULL,
     .scope = SCOPE_PUBLIC, .parameters = TAKES({PATH("file", TEXT)})},
};
/* clang-format on */

const size_t operation_count = sizeof(operation_table) / sizeof(operation_table[0]);
_Static_assert(sizeof(operation_table) / sizeof(operation_table[0]) < OPERATIONS_MAX,
               "the last index counts unknown requests");

const char *parameter_field(const struct parameter *self, char storage[PARAMETER_FIELD_BYTES])
{
    if (self->field != NULL)
        return self->field;
    const char *suffix = self->type == PARAMETER_TIME ? "_ns" : self->type == PARAMETER_DOCUMENT ? "_json" : "";
    (void)snprintf(storage, PARAMETER_FIELD_BYTES, "%s%s", self->name, suffix);
    return storage;
}
