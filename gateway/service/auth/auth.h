/* Credentials: who sends a request, and what that subject may do below which prefix. Any thread may call. */
#ifndef GATEWAY_AUTH_H
#define GATEWAY_AUTH_H

#include <stdbool.h>
#include <stddef.h>

#include "api/sluice_status.h"

enum auth_role { AUTH_METRICS = 1, AUTH_READ, AUTH_WRITE, AUTH_ADMIN }; /* each includes those before it */

/* The credentials that a gateway accepts: its token file, the tokens stored in the cluster, and their tickets. */
struct auth;
/* Who a request comes from. Immutable, and valid until it is released, even if its token is revoked meanwhile. */
struct auth_subject;

struct auth_grant {
    enum auth_role role;
    const char *prefix; /* without a slash at its end; empty: everything */
    size_t prefix_size;
};

/* A set without tokens, which allows everything. NULL: no memory. */
struct auth *auth_create_open(void);
/* From a JSON document:
 * {"tokens":[{"token":"…" or "sha256":"64 hex digits","role":"read|write|admin","prefix":"farm/","subject":"name"}]}.
 * `prefix` ends at a segment ("farm" and "farm/" are the same; absent or empty: everything); the same token may stand
 * in several entries. INVALID, IO or MEMORY, and `error` says where. */
enum sluice_status auth_create_from_json(const char *text, size_t size, struct auth **out, char *error,
                                         size_t error_size) SLUICE_MUST_CHECK;
/* The file is read again by reload_poll (core/base/options/reload.h), when it has changed and after reload_request. */
enum sluice_status auth_create_from_file(const char *path, struct auth **out, char *error,
                                         size_t error_size) SLUICE_MUST_CHECK;
/* Replaces the file's tokens. After an error the previous ones stay. */
enum sluice_status auth_replace_from_json(struct auth *self, const char *text, size_t size, char *error,
                                          size_t error_size) SLUICE_MUST_CHECK;
void auth_destroy(struct auth *self);
/* No tokens: everything is allowed. */
bool auth_is_open(const struct auth *self);

/* `authorization`: the header's value, NULL where there is none. The caller releases the subject. UNAUTHENTICATED, or
 * UNAVAILABLE while the gateway cannot know, each with a static sentence and `*out` NULL. Takes the same time whichever
 * token is nearly right. */
enum sluice_status auth_login(const struct auth *self, const char *authorization, size_t size,
                              const struct auth_subject **out, const char **why) SLUICE_MUST_CHECK;
/* The same for a credential from a URL, which must be a ticket. */
enum sluice_status auth_login_ticket(const struct auth *self, const char *ticket, size_t size,
                                     const struct auth_subject **out, const char **why) SLUICE_MUST_CHECK;
/* Is the credential still valid? For calls that outlast their login. UNAUTHENTICATED: it was revoked or has expired.
 * UNAVAILABLE: the client should log in again. */
enum sluice_status auth_check(const struct auth_subject *subject, const char **why) SLUICE_MUST_CHECK;
const struct auth_subject *auth_subject_ref(const struct auth_subject *subject);
/* NULL is ignored. */
void auth_subject_release(const struct auth_subject *subject);

/* For the scope of Idempotency-Keys; NULL where there are no tokens. Not chosen by a client. */
const char *auth_subject_name(const struct auth_subject *subject);
/* The name for people; not unique. NULL where there are no tokens. */
const char *auth_subject_label(const struct auth_subject *subject);
/* The ID of the stored token, also for its tickets; otherwise NULL. */
const char *auth_subject_id(const struct auth_subject *subject);
bool auth_subject_is_ticket(const struct auth_subject *subject);
/* Borrowed from the subject. A ticket has none. */
const struct auth_grant *auth_subject_grants(const struct auth_subject *subject, size_t *count);
/* "metrics", "read", "write" or "admin". */
const char *auth_role_name(enum auth_role role);

/* OK, or FORBIDDEN with a static sentence. Keys below _sluice/ need admin of everything. */
enum sluice_status auth_key(const struct auth_subject *subject, enum auth_role role, const char *key, size_t size,
                            const char **why) SLUICE_MUST_CHECK;
/* Everything that begins with the plain bytes `prefix`: of a list, or what all matches of a watch's pattern begin with.
 */
enum sluice_status auth_prefix(const struct auth_subject *subject, enum auth_role role, const char *prefix, size_t size,
                               const char **why) SLUICE_MUST_CHECK;
/* Does the subject have the role for any of the users' keys below `prefix`, which has no slash at its end? */
bool auth_reaches_into(const struct auth_subject *subject, enum auth_role role, const char *prefix, size_t size);
/* A pool: `prefix` without a slash at its end, empty for the root. */
enum sluice_status auth_pool(const struct auth_subject *subject, enum auth_role role, const char *prefix, size_t size,
                             const char **why) SLUICE_MUST_CHECK;
/* Lambdas and whatever else concerns the whole store. */
enum sluice_status auth_everything(const struct auth_subject *subject, enum auth_role role,
                                   const char **why) SLUICE_MUST_CHECK;
/* The role for any prefix at all: AUTH_METRICS for the metrics, AUTH_READ for the cluster's status. Never a ticket. */
enum sluice_status auth_anywhere(const struct auth_subject *subject, enum auth_role role,
                                 const char **why) SLUICE_MUST_CHECK;
/* Is it below _sluice/? What the `admin` of sluice_call and sluice_watch_options has to say once auth_… has allowed it:
 * internal objects are seen by those who name them, so a list of everything stays one of the users' objects. */
bool auth_internal(const char *key_or_prefix, size_t size);

#endif
