/* A page can end in the middle of a step, when its time is up. Real nodes cannot be made to do so at will. */
#include <criterion/criterion.h>
#include <string.h>

#include "client/objects/state_times.h"
#include "protocol/series/series.h"

static const struct sluice_series series = {.step_ns = 100};
static const struct step_options options = {.states = true};

static enum sluice_status change(struct state_times *self, struct bytes *out, uint64_t time_ns, const char *name)
{
    char record[sizeof(struct series_record) + SLUICE_STATE_BYTES_MAX];
    struct state_page page = {
        .series = &series, .options = &options, .out = out, .bytes_max = SIZE_MAX, .steps_left = 9};
    char *end = mempcpy(record, &(struct series_record){time_ns, (uint32_t)strlen(name)}, sizeof(struct series_record));
    end = mempcpy(end, name, strlen(name));
    return state_times__add(self, &page, (struct slice){record, (size_t)(end - record)});
}

Test(state_times, a_cursor_carries_the_open_step)
{
    static const struct sluice_state_time expected[] = {{0, 50, "on"}, {0, 30, "off"}, {100, 20, "on"}};
    const uint64_t times[] = {10, 40, 70, 80, 90, 120, 200};
    const char *const names[] = {"on", "off", "", "on", "on", "", "off"};
    struct state_times carried = {0};
    struct bytes out = {0};
    for (size_t i = 0; i < sizeof(times) / sizeof(*times); i++) {
        struct state_times loaded = {0};
        cr_assert(state_times__load(&loaded, &carried, state_times__size(&carried)));
        cr_assert_eq(change(&loaded, &out, times[i], names[i]), SLUICE_OK);
        carried = loaded;
    }
    cr_assert_eq(out.size, sizeof(expected));
    cr_assert_arr_eq(out.data, expected, sizeof(expected));
    bytes_free(&out);
}

Test(state_times, a_cursor_that_ends_within_a_state_is_refused)
{
    struct state_times whole = {0}, loaded = {0};
    struct bytes out = {0};
    cr_assert(change(&whole, &out, 1, "running") == SLUICE_OK && change(&whole, &out, 2, "idle") == SLUICE_OK);
    cr_assert_not(state_times__load(&loaded, &whole, state_times__size(&whole) - 1));
    for (whole.open_size--; whole.open_size > 0; whole.open_size--)
        cr_assert_not(state_times__load(&loaded, &whole, state_times__size(&whole)));
}

Test(state_times, the_names_of_a_step_have_at_most_1024_bytes)
{
    struct state_times self = {0};
    struct bytes out = {0};
    char name[65] = "";
    for (uint64_t i = 0; i <= 17; i++) {
        memset(name, 'a' + (int)i, 64);
        cr_assert_eq(change(&self, &out, 1 + i, name), i < 17 ? SLUICE_OK : SLUICE_UNPROCESSABLE);
    }
}
