/* The options of `sluice bridge camera` and `sluice clip`. Both sluice and sluice-video link these parsers. */
#ifndef CLI_VIDEO_OPTIONS_H
#define CLI_VIDEO_OPTIONS_H

#include "cli/common/cli.h"
#include "cli/video/address.h"
#include "core/base/options/option.h"

#define CAMERAS_MAX 256

struct camera_options {
    const char *key;
    const char *source; /* may contain a password anywhere, so no message shows it */
    const char *username, *password_file, *input_options;
    const char *pictures; /* a key, or NULL */
    double picture_rate;  /* per second; 0: every key frame */
    uint64_t buffer_bytes;
    uint32_t picture_width, frozen_s;
    enum source_kind kind;
    bool ignore_rtcp, realtime, loop;
};

struct cameras_options {
    struct cli_common common;
    const char *config, *metrics_address;
    char start[CLI_TIME_BYTES]; /* empty: not given */
    bool check_only, probe;
    uint32_t given;                       /* a bit for each setting on the command line */
    size_t one_of;                        /* under `sluice run`, the number of the site's cameras; otherwise 0 */
    struct camera_options given_defaults; /* before the file was read */
    struct camera_options defaults, cameras[CAMERAS_MAX];
    size_t count;
};

struct clip_options {
    struct cli_common common;
    const char *key, *output;
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES]; /* empty: not given */
};

/* The settings of a camera. The first row is its source. */
extern const struct option_row camera_option_table[];

/* `out` starts as zeros. --help and mistakes end the process. */
void cameras_options_parse(int argc, char **argv, struct cameras_options *out);
/* Reads the file of --config again. The texts of `out` stay valid until the process exits. */
bool cameras_options_reload(const struct cameras_options *self, struct cameras_options *out,
                            char error[OPTION_ERROR_BYTES]);
bool camera_options_equal(const struct camera_options *left, const struct camera_options *right);
void clip_options_parse(int argc, char **argv, struct clip_options *out);

#endif
