#include "cli/common/service/reporter.h"

#include <inttypes.h>

#include "cli/common/http.h"
#include "core/base/log/repeat.h"

#define TIMEOUT_MS 500U
#define LIMIT_NS   NS_PER_S
#define RETRY_NS   NS_PER_S
#define ASK_NS     (3 * NS_PER_S)

static bool is_in_time(void *deadline_ns, uint64_t sent, uint64_t received)
{
    (void)sent, (void)received;
    return clock_monotonic_ns() < *(const uint64_t *)deadline_ns;
}

/* Frees the path. Returns the HTTP status, or 0 without a response. */
static long request(const struct reporter *self, const char *method, struct bytes *path, json_t **out)
{
    uint64_t deadline_ns = clock_monotonic_ns() + LIMIT_NS;
    const struct http_request call = {
        .method = method, .path = cli_text(path), .moved = is_in_time, .arg = &deadline_ns};
    struct http_answer answer = {0};
    const long status = http_attempt(self->common, &call, TIMEOUT_MS, &answer) == CURLE_OK ? answer.status : 0;
    *out = json_loads(cli_text(&answer.body), 0, NULL);
    http_answer_free(&answer);
    bytes_free(path);
    return status;
}

bool reporter_is_wanted(struct reporter *self)
{
    if (self->listed || clock_monotonic_ns() < self->due_ns)
        return self->listed;
    struct bytes path = {0};
    json_auto_t *response = NULL;
    cli_must_status(bytes_printf(&path, "/v1/progress"));
    cli_query(&path, "source", self->name);
    self->listed = request(self, "GET", &path, &response) == 200 && json_array_size(json_object_get(response, "pools"));
    self->due_ns = self->listed ? 0 : clock_monotonic_ns() + ASK_NS;
    return self->listed;
}

void reporter_advance(struct reporter *self, uint64_t until_ns)
{
    if (!reporter_is_wanted(self) || until_ns == 0 || until_ns == self->reported_ns ||
        clock_monotonic_ns() < self->due_ns)
        return;
    struct bytes path = {0};
    json_auto_t *response = NULL;
    cli_prefix_path(&path, "/v1/progress/", self->name);
    cli_must_status(bytes_printf(&path, "?until=%" PRIu64, until_ns));
    const long status = request(self, "POST", &path, &response);
    const char *detail = json_string_value(json_object_get(response, "detail"));
    if (status == 200) {
        if (!self->announced)
            LOG_INFO(self->component, "reporting progress source=%s", self->name);
        self->announced = true;
        self->reported_ns = until_ns;
        return;
    }
    self->due_ns = clock_monotonic_ns() + RETRY_NS;
    self->listed = status != 404;
    self->announced &= self->listed;
    if (self->listed)
        LOG_WARN_ONCE(self->component, "cannot report the progress of %s, so results wait for it: %s", self->name,
                      detail != NULL ? detail : "the gateway does not respond");
}
