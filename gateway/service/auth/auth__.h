/* What the files about credentials share. See docs/operations/tokens.md for the rules. */
#ifndef GATEWAY_AUTH___H
#define GATEWAY_AUTH___H

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "api/sluice.h"
#include "core/base/clock.h"
#include "core/base/memory/buf.h"
#include "gateway/service/auth/auth.h"

#define AUTH_DIGEST_BYTES 32
#define AUTH_NEVER        UINT64_MAX

#define TOKEN_KEY_PREFIX       "_sluice/tokens/"
#define TICKET_KEY_NAME        "ticket-key"
#define TICKET_KEY_BYTES       32
#define TICKET_TEXT_PREFIX     "ticket_"
#define TOKEN_TEXT_PREFIX      "sluice_"
#define TOKEN_ID_LENGTH        20 /* hex digits: 11 of the creation time in milliseconds, then random ones */
#define TOKEN_TEXT_LENGTH      (sizeof(TOKEN_TEXT_PREFIX) - 1 + TOKEN_ID_LENGTH + 1 + 2 * (size_t)AUTH_DIGEST_BYTES)
#define TOKEN_DEPTH_MAX        8               /* of tokens that were each created with the one before */
#define TOKEN_STALE_NS         (10 * NS_PER_S) /* how old a gateway's copy of the stored tokens may be */
#define TOKEN_WRITE_TIMEOUT_MS 5000u           /* bounds the time between a token's ID and its commit */

enum auth_kind { AUTH_KIND_OPEN, AUTH_KIND_FILE, AUTH_KIND_STORED, AUTH_KIND_TICKET };
enum auth_listing { AUTH_LISTED, AUTH_CHANGED, AUTH_REMOVED };

struct auth_subject {
    atomic_uint references;
    enum auth_kind kind;
    struct auth *auth;
    char *label;
    struct auth_grant *grants;
    size_t grant_count;
    /* The token's SHA-256. The cluster does not store it, so a stored token gets it at its first login, under the lock.
     */
    uint8_t digest[AUTH_DIGEST_BYTES];

    _Atomic enum auth_listing listing; /* a file token: what later versions of the file say about it */

    char id[TOKEN_ID_LENGTH + 1]; /* a stored token */
    char scope[sizeof(TOKEN_KEY_PREFIX) + TOKEN_ID_LENGTH];

    const struct auth_subject *issuer; /* a ticket, whose scope is its only grant */
    uint64_t expires_ns;
    bool one_key; /* the grant's prefix is a key */
};

struct auth_stored;

struct auth {
    pthread_mutex_t lock;         /* guards everything below `reload` that is not atomic */
    struct auth_subject *anybody; /* NULL unless the set is open */
    struct reload *reload;

    struct auth_subject **listed; /* the file's tokens, sorted by digest */
    size_t listed_count;

    struct auth_stored **stored; /* sorted by ID */
    size_t stored_count;
    uint64_t closed_ns; /* `stored` has every change up to this cluster time; 0 before the first listing */
    uint64_t listing;   /* counts the listings */
    bool has_ticket_key;
    uint64_t ticket_key_listing; /* the latest listing that contained it */
    uint8_t ticket_key[TICKET_KEY_BYTES];
    _Atomic uint64_t clock_offset_ns; /* cluster time minus monotonic time */
};

/* --- auth.c --- */

struct auth *auth__create(void);
/* With one reference and no grants. NULL: no memory. */
struct auth_subject *auth__subject_create(struct auth *auth, enum auth_kind kind, const char *label);
/* Copies the prefix. False: no memory. */
bool auth__subject_grant(struct auth_subject *subject, const struct auth_grant *grant);
/* Reads a grant as people write it; `prefix` may be NULL, and is borrowed. Returns NULL, or what is wrong. */
const char *auth__grant_read(const char *role, const char *prefix, struct auth_grant *out);
/* The same from "ROLE" or "ROLE:PREFIX". */
const char *auth__grant_parse(const char *text, struct auth_grant *out);
/* The subject's grants as an array of such texts. NULL: no memory. */
json_t *auth__grants_describe(const struct auth_subject *subject);
bool auth__hex_read(const char *hex, uint8_t out[AUTH_DIGEST_BYTES]);
uint64_t auth__now_ns(const struct auth *self);

/* --- auth_file.c --- */

/* The file's token with this digest, or NULL. The caller holds the lock. */
struct auth_subject *auth__listed_find(const struct auth *self, const uint8_t digest[AUTH_DIGEST_BYTES]);
void auth__listed_free(struct auth_subject **subjects, size_t count);

/* --- auth_stored.c: the gateway's copy of the stored tokens. These functions take the lock. --- */

bool auth__is_token_id(const char *text, size_t size);
/* Makes up a token and its ID. False: the system has no random bytes. */
bool auth__token_generate(uint64_t now_ns, char id[TOKEN_ID_LENGTH + 1], char token[TOKEN_TEXT_LENGTH + 1],
                          char verifier[2 * AUTH_DIGEST_BYTES + 1]);
enum sluice_status auth__stored_login(struct auth *self, const char *id, const uint8_t digest[AUTH_DIGEST_BYTES],
                                      const struct auth_subject **out, const char **why) SLUICE_MUST_CHECK;
enum sluice_status auth__stored_check(struct auth *self, const char *id, const char **why) SLUICE_MUST_CHECK;
/* When the subject expires, also through the tokens that it descends from, and how many stored tokens that chain has.
 */
uint64_t auth__stored_expiry(const struct auth_subject *subject, unsigned *depth);
/* UNAVAILABLE unless the copy is recent enough to be trusted. */
enum sluice_status auth__stored_current(struct auth *self, const char **why) SLUICE_MUST_CHECK;
/* The tokens that `admin` may manage, oldest first, as the API shows them; with an `id`, only that one. NULL: no
 * memory. */
json_t *auth__stored_describe(const struct auth_subject *admin, const char *id);
/* What counts toward the limits when `creator` creates a token. The tokens that descend from one prefix admin have the
 * same owner, so that delegating does not multiply its share. */
struct auth_usage {
    size_t all, owned;
    char owner[TOKEN_ID_LENGTH + 1]; /* of the new token; empty if the creator is admin of everything */
};
struct auth_usage auth__stored_usage(const struct auth_subject *creator);

/* Takes over one version of an object under TOKEN_KEY_PREFIX, unless a later one is known. `listed_at_ns` is the time
 * of the listing that it comes from, else 0. False: no memory, so the copy is incomplete. */
bool auth__stored_apply(struct auth *self, const struct sluice_object *object, uint64_t listed_at_ns);
/* Can this release read the record of a token? */
bool auth__stored_valid(struct auth *self, json_t *record, uint64_t *expires_ns);
void auth__stored_listing_begin(struct auth *self);
/* Drops the tokens that the listing at this time did not contain. */
void auth__stored_listing_end(struct auth *self, uint64_t at_ns);
/* Every change up to this time has been applied. */
void auth__stored_advance(struct auth *self, uint64_t closed_ns);
/* Copies the IDs of at most `capacity` tokens that can never be valid again and are due for deletion. */
size_t auth__stored_dead(struct auth *self, char (*ids)[TOKEN_ID_LENGTH + 1], size_t capacity);
void auth__stored_free(struct auth *self);
/* Has the copy certainly seen every acknowledged write that began at this time? The caller holds the lock. */
bool auth__stored_has_seen(const struct auth *self, uint64_t begun_ns);

/* --- auth_ticket.c --- */

struct auth_ticket {
    const char *scope; /* a key, or a prefix without a slash at its end */
    size_t scope_size;
    bool one_key;
    uint64_t expires_ns;
};
/* FORBIDDEN unless `issuer` is a token that may read the scope. */
enum sluice_status auth__ticket_allowed(const struct auth_subject *issuer, const struct auth_ticket *ticket,
                                        const char **why) SLUICE_MUST_CHECK;
/* Appends the ticket's text. NOT_FOUND: the gateway does not have the cluster's ticket key. */
enum sluice_status auth__ticket_seal(const struct auth_subject *issuer, const struct auth_ticket *ticket,
                                     struct bytes *out) SLUICE_MUST_CHECK;

#endif
