/* Quotas that are full, or nearly. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

#define USED_PERCENT_MAX 90

static const char *const limits[] = {"bytes", "objects", "shards", "rate"};

/* `quota put` replaces all limits, so the command repeats those that stay. */
static void advise(struct findings *out, const json_t *quota, const char *raised, long long used)
{
    struct bytes options = {0};
    for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
        const long long limit = member_number(quota, limits[i]);
        if (json_is_integer(json_object_get(quota, limits[i])))
            cli_must_status(bytes_printf(&options, " --%s %llu", limits[i],
                                         limits[i] == raised ? 2ULL * (unsigned long long)(used > limit ? used : limit)
                                                             : (unsigned long long)limit));
    }
    findings_advise(out, "Free some, or raise the limit: `sluice quota put%s -- %s`.", cli_text(&options),
                    shell_word(member_text(quota, "prefix")).text);
    bytes_free(&options);
}

static void check_limit(struct findings *out, const json_t *quota, const char *name)
{
    const long long limit = member_number(quota, name), used = member_number(json_object_get(quota, "used"), name);
    const char *prefix = member_text(quota, "prefix");
    if (limit <= 0 || (double)used * 100 < (double)limit * USED_PERCENT_MAX)
        return;
    if (strcmp(name, "bytes") == 0)
        findings_add(out, FINDING_WARNING, "quotas", "%s uses %s of its %s", prefix, size_text((uint64_t)used).text,
                     size_text((uint64_t)limit).text);
    else
        findings_add(out, FINDING_WARNING, "quotas", "%s uses %lld of its %lld %s", prefix, used, limit, name);
    advise(out, quota, name, used);
}

void doctor_check_quotas(struct findings *out, const json_t *response)
{
    const json_t *quotas = json_object_get(response, "quotas"), *quota;
    size_t i;
    json_array_foreach(quotas, i, quota)
    {
        for (size_t k = 0; k < sizeof(limits) / sizeof(limits[0]); k++)
            check_limit(out, quota, limits[k]);
    }
    if (json_array_size(quotas) == 0)
        findings_pass(out, "quotas", "there are none");
    findings_pass(out, "quotas", "all are less than %d%% full", USED_PERCENT_MAX);
}
