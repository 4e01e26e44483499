/* Content-Digest, Content-MD5 and Trailer. The input is a field's value, a NUL and a body. The verdict must be the same
 * for a header, an announced trailer and one that was not announced. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "gateway/text/digest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum place { HEADER, ANNOUNCED, UNANNOUNCED };

static enum sluice_status verdict(const char *name, const char *value, const struct slice *body, enum place place)
{
    char error[DIGEST_ERROR_BYTES] = "";
    struct digest *digest = digest_create();
    ASSERT(digest != NULL);
    enum sluice_status status = place == HEADER      ? digest_field(digest, name, value, error)
                                : place == ANNOUNCED ? digest_field(digest, "Trailer", name, error)
                                                     : SLUICE_OK;
    digest_update(digest, body->data, body->size / 2);
    digest_update(digest, (const char *)body->data + body->size / 2, body->size - body->size / 2);
    if (status == SLUICE_OK && place != HEADER)
        status = digest_field(digest, name, value, error);
    if (status == SLUICE_OK)
        status = digest_finish(digest, place == UNANNOUNCED ? body : NULL, error);
    ASSERT(status == (error[0] == '\0' ? SLUICE_OK : SLUICE_INVALID) && strlen(error) < sizeof(error) - 1);
    digest_destroy(digest);
    return status;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[] = {"Content-Digest", "Content-MD5"};
    char *value = strndup((const char *)data, size);
    ASSERT(value != NULL);
    size_t at = strlen(value) + (strlen(value) < size);
    const struct slice body = {data + at, size - at};
    for (size_t i = 0; i < 2; i++) {
        enum sluice_status status = verdict(names[i], value, &body, HEADER);
        ASSERT(status == verdict(names[i], value, &body, ANNOUNCED));
        ASSERT(status == verdict(names[i], value, &body, UNANNOUNCED));
    }
    free(value);
    return 0;
}
