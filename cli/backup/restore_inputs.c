/* Restores expectations and inputs through the API that made them. The gateways find the sensors again. */
#include <string.h>
#include <unistd.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/restore_site.h"
#include "cli/common/http.h"
#include "cli/inputs/common.h"
#include "core/base/clock.h"

#define SENSOR_WAIT_NS (10 * NS_PER_S) /* for the gateways to find the next one */
#define SENSOR_POLL_US 100000

/* By that member, the items that this store has. NULL: they cannot be listed. */
static json_t *list_here(const struct restore_site *self, const char *name, const char *member)
{
    json_auto_t *response = NULL;
    if (restore_site_call(
            self, (struct restore_call){.method = "GET", .route = "/v1/", .name = name, .out = &response}) != 200)
        return NULL;
    json_t *items = cli_must(json_object());
    const json_t *list = json_object_get(response, name);
    for (size_t i = 0; i < json_array_size(list); i++)
        json_object_set(items, backup_text(json_array_get(list, i), member), json_array_get(list, i));
    return items;
}

static bool restore_expectation(struct restore_site *self, const json_t *wanted, const json_t *own, bool notices,
                                size_t *count)
{
    char every[DURATION_TEXT_BYTES];
    const char *prefix = backup_text(wanted, "prefix"), *why = NULL;
    json_auto_t *body = cli_must(json_pack(
        "{s:s*, s:O*}", "every", json_object_get(wanted, "every_ms") != NULL ? inputs_every_text(wanted, every) : NULL,
        "notify", json_object_get(wanted, "notify")));
    const struct restore_call call = {
        .method = "PUT", .route = "/v1/expectations/", .name = prefix, .is_prefix = true, .body = body};
    bool good = true;
    if (own != NULL)
        why = json_equal(own, wanted) ? NULL : "this store has its own";
    else if (!notices && json_object_get(wanted, "notify") != NULL)
        why = "--no-lambdas, because it writes notices";
    else
        good = restore_site_call(self, call) == 200;
    if (why != NULL || !good)
        restore_site_omit(self, "the expectation of %s: %s", prefix[0] != '\0' ? prefix : "/",
                          good ? why : "see the error above");
    *count += why == NULL && good;
    return good;
}

/* A heartbeat with an error is no sign of life, so the input falls silent unless its program returns. */
static bool declare(const struct restore_site *self, const json_t *input)
{
    char every[DURATION_TEXT_BYTES];
    json_auto_t *body = cli_must(json_pack("{s:s, s:s, s:s}", "every", inputs_every_text(input, every), "kind",
                                           backup_text(input, "kind"), "error", "no heartbeat since the restore"));
    return restore_site_call(self, (struct restore_call){.method = "PUT",
                                                         .route = "/v1/inputs/",
                                                         .name = backup_text(input, "name"),
                                                         .body = body}) == 200;
}

/* Returns the HTTP status. A sensor is unknown until a gateway has found its key. */
static long dismiss(const struct restore_site *self, const char *name, uint64_t *until_ns)
{
    const struct restore_call call = {.method = "DELETE", .route = "/v1/inputs/", .name = name, .quiet = {404}};
    long status;
    while ((status = restore_site_call(self, call)) == 404 && clock_monotonic_ns() < *until_ns)
        (void)usleep(SENSOR_POLL_US);
    if (status == 200)
        *until_ns = clock_monotonic_ns() + SENSOR_WAIT_NS;
    return status;
}

static bool restore_listed(struct restore_site *self, const json_t *inputs, const json_t *here, bool sensors,
                           size_t *count)
{
    uint64_t until_ns = clock_monotonic_ns() + SENSOR_WAIT_NS;
    for (size_t i = 0; i < json_array_size(inputs); i++) {
        const json_t *input = json_array_get(inputs, i);
        const char *name = backup_text(input, "name");
        if (sensors != (strcmp(backup_text(input, "kind"), "sensor") == 0))
            continue;
        const long status = sensors ? dismiss(self, name, &until_ns)
                            : json_object_get(here, name) != NULL || declare(self, input) ? 200
                                                                                          : 0;
        if (status == 404) {
            restore_site_omit(self, "the dismissal of %s: it is not a sensor in this store", name);
        } else if (status != 200) {
            restore_site_omit(self, "the input %s and the following ones: see the error above", name);
            return false;
        }
        *count += status == 200;
    }
    return true;
}

int restore_inputs(struct restore_site *self, const json_t *begin, bool notices)
{
    const json_t *expectations = backup_site_list(begin, "expectations"), *inputs = backup_site_list(begin, "inputs");
    size_t expectation_count = 0, input_count = 0;
    if (json_array_size(expectations) + json_array_size(inputs) == 0)
        return CLI_OK;
    json_auto_t *own = self->no_inputs ? NULL : list_here(self, "expectations", "prefix");
    json_auto_t *here = own != NULL ? list_here(self, "inputs", "name") : NULL;
    if (here == NULL) {
        restore_site_omit(self, "the inputs and expectations: %s",
                          self->no_inputs ? "--no-inputs" : "see the error above, or use --no-inputs");
        return self->no_inputs ? CLI_OK : CLI_ERROR;
    }
    /* Programs come first: an expectation would take a camera's key for a sensor. */
    bool good = restore_listed(self, inputs, here, false, &input_count);
    for (size_t i = 0; i < json_array_size(expectations); i++) {
        const json_t *wanted = json_array_get(expectations, i);
        good &= restore_expectation(self, wanted, json_object_get(own, backup_text(wanted, "prefix")), notices,
                                    &expectation_count);
    }
    good &= restore_listed(self, inputs, here, true, &input_count);
    (void)fprintf(stderr, "restored %zu expectation%s and %zu input%s\n", expectation_count,
                  restore_plural(expectation_count), input_count, restore_plural(input_count));
    return good ? CLI_OK : CLI_ERROR;
}
