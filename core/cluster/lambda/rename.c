/* The first step of a lambda_put that renames a lambda. The put then goes on as an upgrade. */
#include "protocol/map/rename.h"

#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes__.h"
#include "protocol/lambda/options/permissions.h"

/* A restore names the lambda as its backup does, while the store may have it under an earlier or a later name. */
static struct map_lambda *find_former(struct edit *edit, const char *name)
{
    const char *from = text_of(edit, RENAMED_FROM), *first_name = text_of(edit, FIRST_NAME);
    uint64_t identity = 0;
    if (!change__number(json_object_get(edit->document, "identity"), &identity))
        return from != NULL ? map_lambda_find(edit->next, from) : NULL;
    struct map_lambda *lambda = rename_find(edit->next, first_name != NULL ? first_name : name);
    return lambda != NULL && lambda->identity == identity ? lambda : NULL;
}

enum sluice_status change__lambda_rename(struct edit *edit, const char *name)
{
    char words[256];
    struct map_lambda *lambda = edit->next->level >= RENAME_LEVEL ? find_former(edit, name) : NULL;
    if (lambda == NULL || strcmp(lambda->name, name) == 0)
        return SLUICE_OK;
    const enum sluice_status refusal = rename_admit(edit->next, lambda, name, words, sizeof(words));
    if (!grants_own_lambda(json_object_get(edit->document, "by"), lambda)) {
        change__refuse(edit, SLUICE_FORBIDDEN, "this token does not own the lambda %s", lambda->name);
    } else if (refusal != SLUICE_OK) {
        change__refuse(edit, refusal, "%s", words);
    } else {
        char *renamed = strdup(name);
        if (renamed == NULL)
            return SLUICE_MEMORY;
        if (lambda->first_name == NULL)
            lambda->first_name = lambda->name;
        else
            free(lambda->name);
        lambda->name = renamed;
        lambda->version = 0; /* its files stay under the former name */
    }
    return SLUICE_OK;
}

enum sluice_status change__lambda_first_name(struct edit *edit, struct map_lambda *lambda)
{
    const struct map_lambda *former = map_lambda_find(edit->next, lambda->name);
    const char *first_name = json_object_get(edit->document, "identity") != NULL ? text_of(edit, FIRST_NAME)
                             : former != NULL                                    ? former->first_name
                                                                                 : NULL;
    if (edit->next->level < RENAME_LEVEL || first_name == NULL || strcmp(first_name, lambda->name) == 0)
        return SLUICE_OK;
    lambda->first_name = strdup(first_name);
    return lambda->first_name != NULL ? SLUICE_OK : SLUICE_MEMORY;
}
