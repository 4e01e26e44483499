#ifndef CLI_QUOTA_H
#define CLI_QUOTA_H

int cli_quota(int argc, char **argv);

#endif
