#ifndef SLUICE_COMMIT_H
#define SLUICE_COMMIT_H

/* The commit that this program was built from, as `scripts/version --commit` prints it. */
const char *release_commit(void);

#endif
