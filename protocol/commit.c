/* The programs that show the commit link their own build of this file, so that a new commit changes no archive. */
#include "protocol/commit.h"

#ifndef SLUICE_COMMIT
#define SLUICE_COMMIT "unknown"
#endif

const char *release_commit(void)
{
    return SLUICE_COMMIT;
}
