#include "cli/backup/restore_site.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "protocol/map/quota.h"

long restore_site_call(const struct restore_site *self, struct restore_call call)
{
    struct http_answer answer = {0};
    struct bytes path = {0};
    char *body = call.body != NULL ? cli_must(json_dumps(call.body, JSON_COMPACT)) : NULL;
    (call.is_prefix ? cli_prefix_path : cli_key_path)(&path, call.route, call.name);
    struct http_request request = {.method = call.method,
                                   .path = cli_text(&path),
                                   .what = call.name,
                                   .repeatable = true,
                                   .quiet = {call.quiet[0], call.quiet[1]}};
    if (body != NULL)
        http_add_json(self->common, &request, body);
    const bool good = http_call(self->common, &request, &answer) == CLI_OK;
    const long status = good ? 200 : answer.status >= 300 ? answer.status : 0;
    if (good && call.out != NULL)
        *call.out = http_json(self->common, &answer);
    http_answer_free(&answer);
    bytes_free(&path);
    free(body);
    return status;
}

const json_t *restore_listing_next(struct restore_listing *self)
{
    while (self->code == CLI_OK && self->next >= json_array_size(json_object_get(self->page, "objects"))) {
        const char *cursor = json_string_value(json_object_get(self->page, "cursor"));
        struct bytes path = {0};
        if (self->page != NULL && cursor == NULL)
            return NULL;
        cli_must_status(bytes_printf(&path, "/v1/objects?%s", self->query));
        cli_query(&path, "cursor", cursor);
        json_decref(self->page);
        self->page = NULL;
        self->next = 0;
        self->code = http_get_json(self->store, cli_text(&path), NULL, &self->page);
        bytes_free(&path);
    }
    return self->code == CLI_OK ? json_array_get(json_object_get(self->page, "objects"), self->next++) : NULL;
}

void restore_site_know(struct restore_site *self, uint64_t backup_ns, uint64_t until_ns)
{
    if (backup_ns > until_ns && backup_ns > self->known_ns)
        self->known_ns = backup_ns;
}

void restore_site_claim_folder(struct restore_site *self)
{
    char time[CLI_NUMBER_BYTES];
    (void)snprintf(time, sizeof(time), "%llu", (unsigned long long)self->known_ns);
    const struct restore_call call = {.method = "POST", .route = "/v1/restore?known=", .name = time, .quiet = {400}};
    if (self->known_ns != 0 && restore_site_call(self, call) != 200)
        restore_site_omit(self, "the claim to the folder, which has later backups: back up to another one");
}

/* --- What is left out --- */

void restore_site_omit(struct restore_site *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    json_auto_t *line = cli_must(json_vsprintf(format, arguments));
    va_end(arguments);
    if (self->left_out == NULL)
        self->left_out = cli_must(json_object());
    json_object_set_new(self->left_out, json_string_value(line), json_true());
}

void restore_site_print_omitted(const struct restore_site *self, bool image)
{
    struct bytes text = {0};
    cli_must_status(bytes_printf(&text, "left out:\n"));
    for (void *at = json_object_iter(self->left_out); at != NULL; at = json_object_iter_next(self->left_out, at))
        cli_must_status(bytes_printf(&text, "  %s\n", json_object_iter_key(at)));
    cli_must_status(bytes_printf(
        &text, "  as always: the settings, labels, certificates and token files of nodes and gateways%s\n",
        image ? ""
              : "; tickets,\n"
                "    reservations, unfinished uploads and idempotency keys; the causes of versions; the counters,\n"
                "    logs and rollback versions of lambdas"));
    (void)fflush(stdout);
    cli_print_text(stderr, (const char *)text.data, text.size);
    bytes_free(&text);
}

/* --- Quotas --- */

static json_t *limits_of(const json_t *quota)
{
    json_t *limits = cli_must(json_object());
    for (size_t i = 0; i < QUOTA_LIMITS; i++)
        json_object_set(limits, quota_limit_names[i], json_object_get(quota, quota_limit_names[i]));
    return limits;
}

static bool is_from_backups(const json_t *quota, const json_t *begins)
{
    json_auto_t *limits = limits_of(quota);
    for (size_t i = 0; i < json_array_size(begins); i++) {
        const json_t *other = backup_site_find(backup_site_list(json_array_get(begins, i), "quotas"), "prefix", quota);
        json_auto_t *others = limits_of(other);
        if (other != NULL && json_equal(limits, others))
            return true;
    }
    const json_t *of_images = json_object_get(restore_last(begins), "image_quotas");
    for (size_t i = 0; i < json_array_size(of_images); i++) {
        const json_t *other = json_array_get(of_images, i);
        if (json_equal(json_object_get(other, "prefix"), json_object_get(quota, "prefix")) &&
            json_equal(json_object_get(other, "limits"), limits))
            return true;
    }
    return false;
}

/* A prefix can hold more than its quota allows, and so can a chain before retention has trimmed it. */
static int lift_quotas(const struct restore_site *self, const json_t *begins)
{
    json_auto_t *here = NULL;
    if (backup_site_list(restore_last(begins), "quotas") == NULL)
        return CLI_OK;
    int code = http_get_json(self->common, "/v1/quotas", "the quotas", &here);
    for (size_t i = 0; code == CLI_OK && i < json_array_size(json_object_get(here, "quotas")); i++) {
        const json_t *quota = json_array_get(json_object_get(here, "quotas"), i);
        const struct restore_call call = {
            .method = "DELETE", .route = "/v1/quotas/", .name = backup_text(quota, "prefix")};
        if (is_from_backups(quota, begins) && restore_site_call(self, call) != 200)
            code = CLI_ERROR;
    }
    return code;
}

static int restore_quota(struct restore_site *self, const json_t *quota, size_t *count)
{
    const char *prefix = backup_text(quota, "prefix");
    json_auto_t *limits = limits_of(quota);
    const long status = restore_site_call(
        self, (struct restore_call){.method = "GET", .route = "/v1/quotas/", .name = prefix, .quiet = {404}});
    if (status == 200) {
        restore_site_omit(self, "the quota of %s: this store has its own", prefix);
        return CLI_OK;
    }
    if (status == 404 &&
        restore_site_call(self, (struct restore_call){
                                    .method = "PUT", .route = "/v1/quotas/", .name = prefix, .body = limits}) == 200) {
        ++*count;
        return CLI_OK;
    }
    restore_site_omit(self, "the quota of %s: see the error above", prefix);
    return CLI_ERROR;
}

/* --- All of it --- */

int restore_site_begin(struct restore_site *self, const json_t *begins)
{
    const int code = restore_holds(self, begins);
    return code == CLI_OK ? lift_quotas(self, begins) : code;
}

void restore_site_summarize(const struct restore_site *self, size_t quotas, size_t tokens, size_t mirrors)
{
    if (self->hold_count + quotas + tokens + mirrors > 0)
        (void)fprintf(stderr, "restored %zu hold%s, %zu quota%s, %zu token%s and %zu paused mirror%s\n",
                      self->hold_count, restore_plural(self->hold_count), quotas, restore_plural(quotas), tokens,
                      restore_plural(tokens), mirrors, restore_plural(mirrors));
    if (tokens > 0)
        cli_complain(self->common,
                     "if you revoked one of these tokens after the backup, run \"sluice token revoke ID\" again");
    if (mirrors > 0)
        cli_complain(self->common, "if this store replaces the original, run \"sluice mirror resume NAME\"");
}

int restore_site_finish(struct restore_site *self, const json_t *begins)
{
    static const char *const parts[] = {"holds", "quotas", "tokens", "mirrors"};
    const json_t *last = restore_last(begins), *wanted = backup_site_list(last, "quotas");
    size_t quotas = 0, tokens = 0, mirrors = 0;
    bool good = true;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        if (backup_site_list(last, parts[i]) == NULL &&
            json_object_get(json_object_get(last, "content"), parts[i]) == NULL)
            restore_site_omit(self, "any %s: the backup does not record them", parts[i]);
    for (void *at = json_object_iter(self->holds); at != NULL; at = json_object_iter_next(self->holds, at))
        if (json_is_string(json_object_iter_value(at)))
            restore_site_omit(self, "the hold %s: %s", json_object_iter_key(at),
                              json_string_value(json_object_iter_value(at)));
    for (size_t i = 0; i < json_array_size(wanted); i++)
        good = restore_quota(self, json_array_get(wanted, i), &quotas) == CLI_OK && good;
    good = restore_tokens(self, begins, &tokens) == CLI_OK && good;
    good = restore_mirrors(self, last, &mirrors) == CLI_OK && good;
    restore_site_summarize(self, quotas, tokens, mirrors);
    return good ? CLI_OK : CLI_ERROR;
}

void restore_site_free(struct restore_site *self)
{
    json_decref(self->holds);
    json_decref(self->left_out);
}
