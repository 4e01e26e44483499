/* The one declaration of each lambda option. These are derived from it: the member of struct lambda_options; reading
 * and writing in manifests, graphs, the cluster map, backups and the status; the check of the cluster level; the flag
 * of `sluice lambda put`; and the console's upload form. A test compares it with openapi.yaml.
 *
 * The columns are those of struct lambda_option: name, flag, kind, level, max, argument and help. Zero is each option's
 * default. Add rows at the end: all releases must write a map's options in the same order. The LIMIT rows are the
 * members of struct lambda_limits, in its frozen order. The MARK row is stored like an option, but users do not set it;
 * see conventions.h. */
#ifndef SLUICE_LAMBDA_OPTION_LIST_H
#define SLUICE_LAMBDA_OPTION_LIST_H

#define LAMBDA_OPTIONS(OPTION, LIMIT, MARK)                                                                            \
    OPTION(deterministic, "deterministic", FLAG, 4, 1, NULL,                                                           \
           "Declare that every run of an event makes the same writes, which lets Sluice apply them with less work")    \
    OPTION(cut, "cut", CHOICE, 4, 1, "event|origin",                                                                   \
           "Read the store as of the event, or as of the write that started the pipeline (default: event)")            \
    OPTION(batch, "batch", NUMBER, 4, LAMBDA_BATCH_MAX, "N",                                                           \
           "Pass up to N events to a batch handler in one run (default: 1)")                                           \
    OPTION(batch_ms, "batch-ms", NUMBER, 4, 10000, "MS",                                                               \
           "With --batch: let an event wait this long for its batch to fill (default: 0)")                             \
    OPTION(max_hops, "max-hops", NUMBER, 4, 1000000000, "N",                                                           \
           "Park an event that a chain of N or more lambda runs has caused (default: no limit)")                       \
    OPTION(retry_ms, "retry-ms", NUMBER, 5, 86400000, "MS",                                                            \
           "Retry a failed event with backoff for this long before parking it (default: five attempts in 1.5 s)")      \
    LIMIT(load_timeout_ms, "load-timeout-ms", NUMBER, 4, LAMBDA_TIME_MS_MAX, "MS",                                     \
          "Time limit for loading and initializing the lambda (default: 5000)")                                        \
    LIMIT(deadline_ms, "deadline-ms", NUMBER, 4, LAMBDA_TIME_MS_MAX, "MS",                                             \
          "Time limit of one run (default: the node's --lambda-deadline-ms)")                                          \
    LIMIT(memory_mib, "memory-mib", NUMBER, 4, 1U << 20, "N",                                                          \
          "Resident memory of a sandboxed process, in MiB (default: 1024)")                                            \
    LIMIT(threads, "threads", NUMBER, 4, 4096, "N", "Threads of a sandbox (default: 256)")                             \
    LIMIT(processes, "processes", NUMBER, 4, 64, "N",                                                                  \
          "Sandboxes per node, each of which loads the lambda (default: one per worker, as memory allows)")            \
    LIMIT(subprocesses, "subprocesses", NUMBER, 4, 256, "N",                                                           \
          "Let a sandbox run up to N child processes at a time (default: none)")                                       \
    LIMIT(scratch_mib, "scratch-mib", NUMBER, 4, 1U << 20, "N",                                                        \
          "Size of a sandbox's scratch folder, in MiB (default: 64)")                                                  \
    LIMIT(network, "network", FLAG, 4, 1, NULL, "Let a sandbox open outbound TCP and UDP connections")                 \
    LIMIT(devices, "devices", SET, 4, 1, "cuda|opencl",                                                                \
          "Let a sandbox use these kinds of accelerator, separated by commas")                                         \
    OPTION(selector, "selector", SELECTOR, 4, 0, "SELECTOR",                                                           \
           "Load and run the lambda only on nodes with these labels, such as gpu or gpu=a100,site=barn")               \
    OPTION(label, "label", FILTER, 6, 0, "FILTER",                                                                     \
           "Run only for the puts whose labels match NAME=VALUE, NAME!=VALUE, NAME or !NAME; "                         \
           "repeatable. video-index=0 selects a camera's key frames")                                                  \
    OPTION(wait_for, "wait-for", PREFIXES, 6, 0, "PREFIX",                                                             \
           "Start each run once its event time is final below this prefix, whose pool needs a lateness; repeatable")   \
    OPTION(profile, "profile", CHOICE, 6, 1, "standard|model",                                                         \
           "Default limits. model selects a sandbox with 120 s to load, 60 s for a run and 4096 MiB (default: model "  \
           "for a bundle with Python packages or an environment)")                                                     \
    OPTION(sample, "sample", FLAG, 6, 1, NULL,                                                                         \
           "With --order latest: let a backfill skip to each key's newest version too (default: it handles all)")      \
    MARK(conventions, "conventions", CHOICE, 7, 1, "level-6|level-5", NULL)                                            \
    OPTION(late_calls, "late-calls", CHOICE, 7, 1, "run|drop",                                                         \
           "drop refuses calls as soon as they would be late, and skips the trigger events of callers who have gone "  \
           "(default: run)")                                                                                           \
    OPTION(wait_ahead_ms, "wait-ahead-ms", NUMBER, 7, 86400000, "MS",                                                  \
           "With --wait-for: also wait for the readings of this long after the event's time (default: 0)")             \
    OPTION(deletes, "deletes", FLAG, 8, 1, NULL,                                                                       \
           "Run the handlers for deletes and expiries too; such an event is marked as deleted, and has no value")

#endif
