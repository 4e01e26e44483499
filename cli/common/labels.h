/* The labels of versions in options, requests and output. */
#ifndef CLI_LABELS_H
#define CLI_LABELS_H

#include "api/sluice_labels.h"
#include "cli/common/http.h"

#define CLI_LABEL_FILTER_DOC                                                                                           \
    "Only versions whose labels match: NAME=VALUE, NAME!=VALUE, NAME (exists) or !NAME; repeat it to require several"

/* These two add the argument of --label; a wrong one ends the process as a usage error. */
void cli_label_option(const struct argp_state *state, const char *text, struct sluice_labels *labels);
void cli_label_filter_option(const struct argp_state *state, const char *text, struct sluice_labels *filter);

/* Adds the header, unless there are no labels. */
void cli_labels_send(const struct cli_common *common, struct http_request *request, const struct sluice_labels *labels);
/* The same for the labels of a version in JSON. False after a complaint. */
bool cli_labels_resend(const struct cli_common *common, struct http_request *request, const json_t *version);
/* Shows the response to a write, and fails if the version lacks its labels. Returns an exit
 * code. */
int cli_labels_show_written(const struct cli_common *common, struct http_answer *answer,
                            const struct sluice_labels *labels);
void cli_label_filter_query(struct bytes *url, const struct sluice_labels *filter);

/* The value of Sluice-Labels as an object; the caller's. */
json_t *cli_labels_json(const char *header);
/* Appends the labels of a version in JSON for people: "barn=north, cow=2716". */
void cli_labels_text(const json_t *version, struct bytes *out);
/* The same as a cell; "-" if it has none. */
void cli_labels_cell(struct cli_table *table, const json_t *version);

#endif
