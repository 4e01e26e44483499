#include "cli/lambda/health.h"

#include "cli/common/cli.h"

#include <string.h>

static void copy(char *out, size_t size, const json_t *health, const char *name)
{
    const char *text = json_string_value(json_object_get(health, name));
    (void)snprintf(out, size, "%s", text != NULL ? text : "");
}

static double number(const json_t *health, const char *name)
{
    return json_number_value(json_object_get(health, name));
}

struct cli_health cli_health_of(const json_t *lambda)
{
    const json_t *health = json_object_get(lambda, "health");
    struct cli_health out = {.busy = "-", .age = "-", .skipped = "-"};
    copy(out.status, sizeof(out.status), health, "status");
    copy(out.limit, sizeof(out.limit), health, "limit");
    copy(out.summary, sizeof(out.summary), health, "summary");
    copy(out.advice, sizeof(out.advice), health, "advice");
    out.unhealthy = out.summary[0] != '\0' && strcmp(out.status, "limited") != 0;
    if (number(health, "workers") > 0) {
        (void)snprintf(out.busy, sizeof(out.busy), "%.1f/%.0f", number(health, "busy_workers"),
                       number(health, "workers"));
        (void)snprintf(out.skipped, sizeof(out.skipped), "%.0f%%", 100 * number(health, "skipped_share"));
    }
    const double age_ms = number(health, "result_age_ns") / 1e6;
    if (age_ms >= 1000)
        (void)snprintf(out.age, sizeof(out.age), "%.1fs", age_ms / 1000);
    else if (json_is_number(json_object_get(health, "result_age_ns")))
        (void)snprintf(out.age, sizeof(out.age), "%.*fms", age_ms < 10, age_ms);
    return out;
}
