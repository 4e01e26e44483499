/* Asks the gateway, once for each subject and within a deadline, and explains why it gave no answer. */
#include <time.h>

#include "cli/common/http.h"
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"
#include "core/base/clock.h"

#define GRACE_MS 500 /* for the gateway to report its own timeout */

struct reply {
    CURLcode code;
    long status;
    json_t *json; /* the document, or the problem */
};

static bool before_deadline(void *arg, uint64_t sent, uint64_t received)
{
    (void)sent, (void)received;
    return clock_monotonic_ns() < *(const uint64_t *)arg;
}

static struct reply get(const struct cli_common *common, const char *path)
{
    uint64_t deadline_ns = clock_monotonic_ns() + (common->timeout_ms + GRACE_MS) * NS_PER_MS;
    const struct http_request request = {.method = "GET", .path = path, .moved = before_deadline, .arg = &deadline_ns};
    struct http_answer answer = {0};
    struct reply reply = {.code = http_attempt(common, &request, common->timeout_ms, &answer)};
    reply.status = answer.status;
    if (reply.code == CURLE_OK && answer.body.size > 0)
        reply.json = json_loadb((const char *)answer.body.data, answer.body.size, 0, NULL);
    http_answer_free(&answer);
    return reply;
}

static bool has_list(const struct reply *reply, const char *name)
{
    return reply->status == 200 && json_is_array(json_object_get(reply->json, name));
}

static void explain_transfer(struct findings *out, const struct cli_common *common, CURLcode code)
{
    const bool untrusted = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
    const bool silent = code == CURLE_ABORTED_BY_CALLBACK || code == CURLE_OPERATION_TIMEDOUT;
    out->unavailable = !untrusted && code != CURLE_URL_MALFORMAT;
    findings_add(out, FINDING_FAILURE, "gateway", "%s: %s", common->url,
                 silent ? "no response in time" : curl_easy_strerror(code));
    if (untrusted)
        findings_advise(out,
                        "Set SLUICE_CA to the file of the CA that signed the gateway's certificate, and use a host "
                        "name that the certificate lists.");
    else if (silent)
        findings_advise(out, "The gateway is frozen, overloaded or behind a firewall. Try another one with --url, and "
                             "read `journalctl -u sluice-gateway`.");
    else if (code == CURLE_COULDNT_CONNECT)
        findings_advise(out,
                        "Start the gateway (`systemctl start sluice-gateway`, or `sluice up`), or set SLUICE_URL to "
                        "its address. --only host skips this check.");
    else
        findings_advise(out, "Check SLUICE_URL or --url: the host, the HTTP port, and http:// or https://.");
}

static void explain_status(struct findings *out, const struct cli_common *common, const struct reply *reply)
{
    const char *detail = member_text(reply->json, "detail"), *token = getenv("SLUICE_TOKEN");
    if (reply->status == 401) {
        findings_add(out, FINDING_FAILURE, "token", "%s %s", common->url,
                     token != NULL && *token != '\0' ? "refuses the token in SLUICE_TOKEN" : "needs a token");
        findings_advise(out, "Set SLUICE_TOKEN to a valid token. An admin lists them with `sluice token ls`.");
    } else if (reply->status >= 429 && reply->status != 431) {
        out->unavailable = true;
        findings_add(out, FINDING_FAILURE, "gateway", "%s cannot get the cluster's state (HTTP %ld): %s", common->url,
                     reply->status, *detail != '\0' ? detail : "a proxy may have responded");
        findings_advise(out, "Check that the nodes run, and that the gateway's --nodes and TLS options fit them. "
                             "`journalctl -u sluice-gateway` shows why a connection fails.");
    } else if (*detail != '\0') {
        findings_add(out, FINDING_FAILURE, "token", "%s refuses the request (HTTP %ld): %s", common->url, reply->status,
                     detail);
        findings_advise(out,
                        "Set SLUICE_TOKEN to a token with the role read or admin. For a gateway without tokens, use "
                        "a host name that its --allow-host lists.");
    } else {
        findings_add(out, FINDING_FAILURE, "gateway", "%s is not a Sluice gateway: another server responds",
                     common->url);
        findings_advise(
            out,
            "Set SLUICE_URL or --url to the gateway's HTTP address. It has a path only behind a proxy that adds one.");
    }
}

/* Returns NULL after a finding. */
static json_t *get_status(struct findings *out, const struct cli_common *common)
{
    struct reply reply = get(common, "/v1/cluster");
    if (has_list(&reply, "nodes") && has_list(&reply, "shards"))
        return reply.json;
    if (reply.code != CURLE_OK && reply.code != HTTP_NOT_GATEWAY)
        explain_transfer(out, common, reply.code);
    else
        explain_status(out, common, &reply);
    json_decref(reply.json);
    return NULL;
}

/* `name` is the check, the last segment of the path, and the list in the response. */
static void check_list(struct findings *out, const struct cli_common *common, const char *name,
                       void (*check)(struct findings *, const json_t *))
{
    char path[32];
    if (out->unavailable) {
        findings_add(out, FINDING_SKIPPED, name, "their state is incomplete during an outage");
        findings_advise(out, "Run `sluice doctor` again when all shards have leaders.");
        return;
    }
    (void)snprintf(path, sizeof(path), "/v1/%s", name);
    struct reply reply = get(common, path);
    if (has_list(&reply, name)) {
        check(out, reply.json);
    } else if (reply.status == 403) {
        findings_add(out, FINDING_SKIPPED, name, "this token may not list them");
        findings_advise(out, "Set SLUICE_TOKEN to a token with the role admin.");
    } else {
        findings_add(out, FINDING_WARNING, name, "they cannot be listed: %s",
                     reply.code != CURLE_OK ? http_failure(reply.code) : member_text(reply.json, "detail"));
        findings_advise(out, "Try again with `sluice doctor --timeout 30`.");
    }
    json_decref(reply.json);
}

/* A cluster that has none of them has no such finding. */
static void check_optional(struct findings *out, const struct cli_common *common, const char *name, const char *path,
                           const char *list, void (*check)(struct findings *, const json_t *))
{
    if (out->unavailable)
        return;
    struct reply reply = get(common, path);
    if (has_list(&reply, list)) {
        check(out, reply.json);
    } else if (reply.status != 403) {
        findings_add(out, FINDING_WARNING, name, "they cannot be listed: %s",
                     reply.code != CURLE_OK ? http_failure(reply.code) : member_text(reply.json, "detail"));
        findings_advise(out, "Try again with `sluice doctor --timeout 30`.");
    }
    json_decref(reply.json);
}

void doctor_check_cluster(struct findings *out, const struct cli_common *common)
{
    json_t *earlier = NULL, *status = get_status(out, common);
    /* An election or a burst of writes is over in a moment, and is no problem. */
    if (status != NULL && !doctor_shards_are_settled(status)) {
        (void)nanosleep(&(struct timespec){.tv_sec = 1}, NULL);
        earlier = status;
        status = get_status(out, common);
    }
    if (status != NULL)
        findings_pass(out, "gateway", "%s responds", common->url);
    if (json_is_string(json_object_get(status, "restore"))) {
        /* Shards without leaders and lambdas that do not run are then no findings of their own. */
        findings_add(out, FINDING_FAILURE, "restore", "%s", member_text(status, "restore"));
        findings_advise(out, "Wait for `sluice restore`, or run it again while all nodes are up.");
        doctor_check_nodes(out, status);
    } else if (status != NULL) {
        doctor_check_shards(out, status, earlier);
        doctor_check_nodes(out, status);
        doctor_check_replacement(out, status);
        doctor_check_balance(out, status);
        doctor_check_domains(out, status);
        doctor_check_progress(out, status);
        doctor_check_late(out, status);
        doctor_check_scrub(out, status);
        doctor_check_conversion(out, status);
        check_list(out, common, "lambdas", doctor_check_lambdas);
        check_list(out, common, "quotas", doctor_check_quotas);
        check_list(out, common, "mirrors", doctor_check_mirrors);
        check_optional(out, common, "inputs", "/v1/inputs?state=silent", "inputs", doctor_check_inputs);
        check_optional(out, common, "alerts", "/v1/rules", "rules", doctor_check_alerts);
        check_optional(out, common, "sources", "/v1/progress", "pools", doctor_check_sources);
    }
    json_decref(status);
    json_decref(earlier);
}
