/* cause: the chain of events from a version back to a client's write. */
#ifndef CLI_CAUSE_H
#define CLI_CAUSE_H

int cli_cause(int argc, char **argv);

#endif
