/* The orders of events that a real cluster produces only rarely. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/base/text.h"
#include "gateway/service/auth/auth__.h"

#define ROOT   "root-token-0123456789"
#define TOKENS "{\"tokens\":[{\"token\":\"" ROOT "\",\"role\":\"admin\"}]}"
#define MINUTE (60 * NS_PER_S)

static struct auth *auth;
static uint64_t now;

struct token {
    char id[TOKEN_ID_LENGTH + 1], text[TOKEN_TEXT_LENGTH + 1], key[64], record[512];
};

static void set_up(void)
{
    char error[256];
    cr_assert_eq(auth_create_from_json(TOKENS, strlen(TOKENS), &auth, error, sizeof(error)), SLUICE_OK);
    now = auth__now_ns(auth);
}

static void tear_down(void)
{
    auth_destroy(auth);
}

TestSuite(auth_stored, .init = set_up, .fini = tear_down);

static void pass_time(uint64_t ns)
{
    auth->clock_offset_ns += ns;
    now += ns;
}

/* `more`: further members of the record, each after a comma. */
static struct token make(uint64_t created_ns, const char *more)
{
    struct token token;
    char verifier[2 * AUTH_DIGEST_BYTES + 1];
    cr_assert(auth__token_generate(created_ns, token.id, token.text, verifier));
    (void)snprintf(token.key, sizeof(token.key), TOKEN_KEY_PREFIX "%s", token.id);
    (void)snprintf(
        token.record, sizeof(token.record),
        "{\"format\":1,\"subject\":\"s\",\"grants\":[\"read:a/\"],\"verifier\":\"%s\",\"created_by\":\"r\"%s}",
        verifier, more);
    return token;
}

static void apply(const char *key, const char *value, uint64_t time_ns, uint64_t listed_at_ns)
{
    const struct sluice_object object = {.key = key,
                                         .key_size = strlen(key),
                                         .data = value,
                                         .data_size = value != NULL ? strlen(value) : 0,
                                         .deleted = value == NULL,
                                         .time_ns = time_ns};
    cr_assert(auth__stored_apply(auth, &object, listed_at_ns));
}

static enum sluice_status login(const char *token, const struct auth_subject **out)
{
    const struct auth_subject *subject;
    char header[2048];
    const char *why;
    int size = snprintf(header, sizeof(header), "Bearer %s", token);
    enum sluice_status status = auth_login(auth, header, (size_t)size, &subject, &why);
    if (out != NULL)
        *out = subject;
    else
        auth_subject_release(subject);
    return status;
}

Test(auth_stored, an_unknown_token_is_wrong_only_if_the_gateway_would_have_seen_it)
{
    struct token old = make(now - MINUTE, ""), young = make(now, ""), future = make(now + 60 * MINUTE, "");
    cr_expect_eq(login(old.text, NULL), SLUICE_UNAVAILABLE);
    cr_expect_eq(login("not-a-stored-token-0123456789", NULL), SLUICE_UNAUTHENTICATED);
    auth__stored_listing_end(auth, now);
    cr_expect_eq(login(old.text, NULL), SLUICE_UNAUTHENTICATED);
    cr_expect_eq(login(future.text, NULL), SLUICE_UNAUTHENTICATED);
    cr_expect_eq(login(young.text, NULL), SLUICE_UNAVAILABLE);
}

Test(auth_stored, a_stale_copy_says_yes_only_for_a_while)
{
    const struct auth_subject *subject;
    const char *why;
    struct token token = make(now, "");
    apply(token.key, token.record, now, now);
    auth__stored_listing_end(auth, now);
    cr_assert_eq(login(token.text, &subject), SLUICE_OK);
    pass_time(TOKEN_STALE_NS + 1);
    cr_expect_eq(login(token.text, NULL), SLUICE_UNAVAILABLE);
    cr_expect_eq(auth_check(subject, &why), SLUICE_UNAVAILABLE);
    cr_expect_eq(login(ROOT, NULL), SLUICE_OK);
    auth__stored_advance(auth, now);
    cr_expect_eq(auth_check(subject, &why), SLUICE_OK);
    apply(token.key, NULL, now + 1, 0);
    cr_expect_eq(auth_check(subject, &why), SLUICE_UNAUTHENTICATED);
    cr_expect_str_eq(auth_subject_label(subject), "s", "a subject outlives its token");
    auth_subject_release(subject);
}

Test(auth_stored, a_late_version_does_not_revive_a_token)
{
    struct token token = make(now, "");
    uint64_t created = now + 1;
    auth__stored_listing_end(auth, now);
    apply(token.key, NULL, created + 1, 0);
    apply(token.key, token.record, created, 0);
    apply(token.key, token.record, created, created);
    cr_expect_eq(login(token.text, NULL), SLUICE_UNAUTHENTICATED);
    pass_time(2 * MINUTE);
    auth__stored_advance(auth, now);
    cr_expect_eq(auth->stored_count, 0);
    apply(token.key, token.record, created, 0);
    cr_expect_eq(login(token.text, NULL), SLUICE_UNAUTHENTICATED);
}

Test(auth_stored, a_new_listing_drops_what_was_revoked_meanwhile_and_keeps_what_is_newer)
{
    struct token missed = make(now - MINUTE, ""), newer = make(now, "");
    apply(missed.key, missed.record, now - MINUTE, now);
    auth__stored_listing_end(auth, now);
    auth__stored_listing_begin(auth);
    apply(newer.key, newer.record, now + 2, 0);
    auth__stored_listing_end(auth, now + 1);
    cr_expect_eq(login(missed.text, NULL), SLUICE_UNAUTHENTICATED);
    cr_expect_eq(login(newer.text, NULL), SLUICE_OK);
}

Test(auth_stored, a_token_that_arrives_before_its_parent_is_neither_wrong_nor_deleted)
{
    char more[64], dead[2][TOKEN_ID_LENGTH + 1];
    struct token parent = make(now, "");
    (void)snprintf(more, sizeof(more), ",\"parent\":\"%s\"", parent.id);
    struct token child = make(now, more);
    auth__stored_listing_end(auth, now);
    apply(child.key, child.record, now + 2, 0);
    cr_expect_eq(login(child.text, NULL), SLUICE_UNAVAILABLE);
    cr_expect_eq(auth__stored_dead(auth, dead, 2), 0);
    apply(parent.key, parent.record, now + 1, 0);
    cr_expect_eq(login(child.text, NULL), SLUICE_OK);
    apply(parent.key, NULL, now + 3, 0);
    cr_assert_eq(auth__stored_dead(auth, dead, 2), 1);
    cr_expect_str_eq(dead[0], child.id);
}

Test(auth_stored, an_expired_token_is_deleted_after_an_hour_and_an_unreadable_one_never)
{
    char more[64], dead[2][TOKEN_ID_LENGTH + 1];
    (void)snprintf(more, sizeof(more), ",\"expires_ns\":\"%llu\"", (unsigned long long)now);
    struct token expired = make(now, more), later = make(now, ",\"only_from\":\"10.0.0.0/8\"");
    apply(expired.key, expired.record, now, now);
    apply(later.key, later.record, now, now);
    auth__stored_listing_end(auth, now);
    cr_expect_eq(login(expired.text, NULL), SLUICE_UNAUTHENTICATED);
    cr_expect_eq(login(later.text, NULL), SLUICE_UNAVAILABLE);
    cr_expect_eq(auth__stored_dead(auth, dead, 2), 0);
    pass_time(61 * MINUTE);
    auth__stored_advance(auth, now);
    cr_assert_eq(auth__stored_dead(auth, dead, 2), 1);
    cr_expect_str_eq(dead[0], expired.id);
}

Test(auth_stored, a_ticket_of_any_length_opens_only_unchanged)
{
    const struct auth_subject *root;
    static char scope[KEY_BYTES_MAX];
    static const size_t sizes[] = {0, 1, 2, 3, KEY_BYTES_MAX - 2, KEY_BYTES_MAX - 1, KEY_BYTES_MAX};
    memset(scope, 'k', sizeof(scope));
    apply(TOKEN_KEY_PREFIX TICKET_KEY_NAME, "0123456789abcdef0123456789abcdef", now, now);
    auth__stored_listing_end(auth, now);
    cr_assert_eq(login(ROOT, &root), SLUICE_OK);
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct bytes text = {0};
        const struct auth_ticket ticket = {.scope = scope, .scope_size = sizes[i], .expires_ns = now + 60 * MINUTE};
        cr_assert_eq(auth__ticket_seal(root, &ticket, &text), SLUICE_OK);
        cr_assert_eq(bytes_append(&text, "", 1), SLUICE_OK);
        cr_expect_eq(login((char *)text.data, NULL), SLUICE_OK);
        for (size_t at = 0; sizes[i] < 4 && at + 1 < text.size; at++) {
            text.data[at] ^= 1;
            cr_expect_eq(login((char *)text.data, NULL), SLUICE_UNAUTHENTICATED, "character %zu", at);
            text.data[at] ^= 1;
        }
        bytes_free(&text);
    }
    auth_subject_release(root);
}
