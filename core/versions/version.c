/* Releasing a version, whichever tier it was read from. */
#include "core/versions/versions.h"

void version_release(struct version *version)
{
    buf_unref(version->owner);
    version->owner = NULL;
}
