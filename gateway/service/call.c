#include "gateway/service/call.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/service/auth/grants.h"
#include "gateway/service/quota_rates.h"

#define LOAD_TIMEOUT_MS         60000u
#define MANY_COMMITS_TIMEOUT_MS 30000u

bool service_refuse(struct service_call *self, enum sluice_status status, const char *format, ...)
{
    char why[SERVICE_WHY_BYTES]; /* an argument may be self->why */
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(why, sizeof(why), format, arguments);
    va_end(arguments);
    memcpy(self->why, why, strlen(why) + 1);
    self->status = status;
    return false;
}

bool service_no_memory(struct service_call *self)
{
    return service_refuse(self, SLUICE_MEMORY, "there is no memory for this request now; try again");
}

void service_fail(struct service_call *self, sluice_done done, void *arg)
{
    char why[SERVICE_WHY_BYTES]; /* `done` may free the call */
    memcpy(why, self->why, sizeof(why));
    const uint32_t retry_ms = self->status == SLUICE_RATE_LIMITED ? 1000 : 0;
    done(arg, &(struct sluice_answer){.status = self->status, .detail = why, .retry_after_ms = retry_ms});
}

void service_succeed(struct service_call *self, const char *json)
{
    self->done(self->arg, &(struct sluice_answer){.status = SLUICE_OK, .detail = "", .json = json});
}

typedef enum sluice_status login_fn(const struct auth *, const char *, size_t, const struct auth_subject **,
                                    const char **);

static bool admit(struct service_call *self, login_fn *login, const char *credential, size_t size)
{
    const struct operation *operation = self->operation;
    const char *why = NULL;
    if (operation->scope == SCOPE_PUBLIC)
        return true;
    enum sluice_status status = login(self->service->auth, credential, size, &self->subject, &why);
    if (status == SLUICE_OK && operation->scope == SCOPE_EVERYTHING) {
        status = auth_everything(self->subject, operation->role, &why);
        self->store.admin = operation->role == AUTH_ADMIN;
    }
    if (status == SLUICE_OK && operation->scope == SCOPE_ANYWHERE)
        status = auth_anywhere(self->subject, operation->role, &why);
    return status == SLUICE_OK || service_refuse(self, status, "%s", why);
}

bool service_admit(struct service_call *self, const char *authorization, size_t size)
{
    return admit(self, auth_login, authorization, size);
}

bool service_admit_ticket(struct service_call *self, const char *ticket, size_t size)
{
    return admit(self, auth_login_ticket, ticket, size);
}

bool service_recheck(struct service_call *self)
{
    const char *why = NULL;
    enum sluice_status status = self->subject != NULL ? auth_check(self->subject, &why) : SLUICE_OK;
    return status == SLUICE_OK || service_refuse(self, status, "%s", why);
}

void service_outcome(struct service_call *self, enum sluice_status status, const char *detail)
{
    self->status = status;
    if (detail != NULL && (status == SLUICE_UNAUTHENTICATED || status == SLUICE_FORBIDDEN))
        (void)service_refuse(self, status, "%s", detail); /* for the audit log */
}

bool service_authorize(struct service_call *self, enum parameter_type type, const char *name, size_t size)
{
    const enum auth_role role = self->operation->role;
    const char *why = NULL;
    enum sluice_status status = type == PARAMETER_KEY    ? auth_key(self->subject, role, name, size, &why)
                                : type == PARAMETER_POOL ? auth_pool(self->subject, role, name, size, &why)
                                                         : auth_prefix(self->subject, role, name, size, &why);
    audit_target(self, name, size, status != SLUICE_OK);
    if (status != SLUICE_OK)
        return service_refuse(self, status, "%s", why);
    self->store.admin |= auth_internal(name, size);
    return quotas__charge(self, type, name, size);
}

bool service_authorize_target(struct service_call *self)
{
    const enum operation_scope scope = self->operation->scope;
    if (scope != SCOPE_TARGET && scope != SCOPE_PARENT)
        return true;
    const struct parameter *target = &self->operation->parameters[0];
    const char *name = service_text(self, target->name);
    name = name != NULL ? name : "";
    if (scope == SCOPE_TARGET)
        return service_authorize(self, target->type, name, strlen(name));
    const char *slash = strrchr(name, '/');
    bool allowed = service_authorize(self, target->type, name, slash == NULL ? 0 : (size_t)(slash - name));
    audit_target(self, name, strlen(name), true); /* instead of its parent */
    return allowed ||
           service_refuse(self, self->status, "this needs the %s role for a prefix above the one that is named",
                          auth_role_name(self->operation->role));
}

static bool has_required(struct service_call *self)
{
    const struct parameter *parameter = self->operation->parameters;
    for (; parameter != NULL && parameter->name != NULL; parameter++) {
        if (!parameter->required || json_object_get(self->arguments, parameter->name) != NULL)
            continue;
        const char *hint = parameter->type == PARAMETER_POOL ? "the root pool is /" : parameter->hint;
        return service_refuse(self, SLUICE_INVALID, "%s is missing%s%s", parameter->name, hint != NULL ? ": " : "",
                              hint != NULL ? hint : "");
    }
    return true;
}

bool service_check(struct service_call *self)
{
    return has_required(self) && service_authorize_target(self);
}

void service_run(struct service_call *self, sluice_done done, void *arg)
{
    self->done = done;
    self->arg = arg;
    if (self->operation->loads_code && self->store.timeout_ms == 0)
        self->store.timeout_ms = LOAD_TIMEOUT_MS;
    if (self->operation->many_commits && self->store.timeout_ms == 0)
        self->store.timeout_ms = MANY_COMMITS_TIMEOUT_MS;
    struct sluice_client *client = self->service->client; /* the handler may end the call */
    if (service_check(self) && grants_enter(self)) {
        self->operation->run(self);
        grants_leave(client);
    } else {
        service_fail(self, done, arg);
    }
}

void service_end(struct service_call *self)
{
    audit_call(self);
    json_decref(self->arguments);
    free(self->warning);
    self->warning = NULL;
    auth_subject_release(self->subject);
    self->arguments = NULL;
    self->subject = NULL;
}
