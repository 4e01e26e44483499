/* Retention keeps only the newest file under a lambda's name, but a rollback needs an older one. Before an upload, the
 * file in service is therefore copied to one of two keys beside that name: the one that the present rollback does not
 * use. The copy's content type names its version. A root pool without retention needs no copies; they are made just
 * before it gets one. Removing the lambda deletes them. */
#ifndef PROTOCOL_KEPT_FILES_H
#define PROTOCOL_KEPT_FILES_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define LAMBDA_FILE_TYPE     "application/x-sharedlib"
#define KEPT_FILES           2U
#define KEPT_FILE_TYPE_BYTES 64U
#define KEEPS_ROLLBACK_LEVEL 6U /* an identical upload leaves the rollback as it is, and so needs no copy */
/* In the map's rollback, and in a status: the last version that was not identical to the one before it. */
#define CHANGED_VERSION       "changed_version"
#define CHANGED_VERSION_LEVEL 8U

static inline const char *kept_file_suffix(unsigned index)
{
    return index == 0 ? "/kept-0" : "/kept-1";
}

static inline void kept_file_type(uint64_t version, char out[KEPT_FILE_TYPE_BYTES])
{
    (void)snprintf(out, KEPT_FILE_TYPE_BYTES, LAMBDA_FILE_TYPE "; version=%llu", (unsigned long long)version);
}

static inline bool kept_file_is(uint64_t version, const char *type, size_t size)
{
    char wanted[KEPT_FILE_TYPE_BYTES];
    kept_file_type(version, wanted);
    return size == strlen(wanted) && memcmp(type, wanted, size) == 0;
}

#endif
