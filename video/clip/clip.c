/* clip: streams a key's history in decode order, and passes on the frames that can be decoded, a group at a time. */
#include "cli/common/http.h"
#include "cli/video/options.h"
#include "core/base/clock.h"
#include "video/clip/mp4.h"
#include "video/commands.h"
#include "video/orientation.h"

#define ATTEMPTS_MAX 3 /* without progress */

struct clip {
    struct clip_options options;
    int64_t from_ns, to_ns;
    struct mp4 file;
    struct bytes line, value;
    int64_t version, commit_ns; /* where the stream continues */
    struct bytes group;         /* of struct frame */
    int64_t group_ns, next_index, latest_ns;
    int64_t refreshing_ns;    /* the group at --from, if intra refresh makes it need the previous one */
    bool continues, reorders; /* of the group */
    size_t skipped, gaps;
    bool ended, failed;
};

/* -1 if the member is not a number in a string. */
static int64_t number_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    char *end = NULL;
    const int64_t number = text != NULL ? strtoll(text, &end, 10) : -1;
    return number >= 0 && end != text && *end == '\0' ? number : -1;
}

/* With intra refresh, the first pictures are incomplete. `next_ns` is that of the group that follows, or INT64_MAX. */
static int64_t first_complete_ns(const struct frame *frames, size_t count, int64_t next_ns)
{
    int64_t incomplete_ns = -1;
    for (size_t i = 0; i < count; i++)
        if (frames[i].refreshing)
            incomplete_ns = FFMAX(incomplete_ns, frames[i].time_ns);
    for (size_t i = 0; i < count; i++)
        if (frames[i].time_ns > incomplete_ns)
            next_ns = FFMIN(next_ns, frames[i].time_ns);
    return next_ns;
}

static void end_group(struct clip *self, bool keep, int64_t next_ns)
{
    struct frame *frames = (struct frame *)self->group.data;
    const size_t count = self->group.size / sizeof(*frames);
    if (self->file.muxer == NULL)
        self->file.first_ns = first_complete_ns(frames, count, next_ns);
    if (keep && count > 0 && self->file.first_ns != INT64_MAX) {
        self->gaps += self->file.frames > 0 && !self->continues;
        self->failed = !mp4_write_group(&self->file, frames, count);
    }
    for (size_t i = 0; i < count; i++)
        buf_unref(frames[i].data);
    self->group.size = 0;
}

static bool follows_group(const struct clip *self, const json_t *labels)
{
    char expected[2 * CLI_NUMBER_BYTES], scratch[CLI_NUMBER_BYTES];
    (void)snprintf(expected, sizeof(expected), "%" PRId64 ":%" PRId64, self->group_ns, self->next_index);
    return self->group.size > 0 && (number_of(labels, "video-index") < 0 ||
                                    strcmp(cli_member(labels, "video-follows", scratch), expected) == 0);
}

static void begin_group(struct clip *self, struct frame *key, const json_t *labels, bool follows)
{
    const bool keep = self->latest_ns >= self->from_ns ||
                      (follows && (key->time_ns > self->from_ns || key->time_ns == self->refreshing_ns));
    const int64_t orientation = number_of(labels, "video-orientation");
    end_group(self, keep, follows ? key->time_ns : INT64_MAX);
    key->format.orientation = orientation >= 1 && orientation <= ORIENTATION_MAX ? (int)orientation : 1;
    self->continues = follows && keep;
    self->reorders = number_of(labels, "video-reorder") > 0;
    self->group_ns = self->latest_ns = key->time_ns;
    self->next_index = 0;
    key->gap = self->continues ? NULL : "start";
}

static void add_version(struct clip *self, const json_t *version)
{
    char scratch[CLI_NUMBER_BYTES];
    const json_t *labels = json_object_get(version, "labels");
    const char *data = json_string_value(json_object_get(version, "data"));
    const int64_t index = number_of(labels, "video-index");
    struct frame frame = {.format.codec = codec_of_content_type(cli_member(version, "content_type", scratch)),
                          .time_ns = number_of(version, "object_time_ns"),
                          .refreshing = json_object_get(labels, "video-refresh") != NULL};
    self->value.size = 0;
    if (frame.format.codec == AV_CODEC_ID_NONE || frame.time_ns < 0 || data == NULL ||
        !cli_base64_decode(data, &self->value) || self->value.size == 0)
        return;
    frame.key = index == 0 || frame.format.codec == AV_CODEC_ID_MJPEG;
    const bool follows = frame.key ? follows_group(self, labels)
                                   : self->group.size > 0 && number_of(labels, "video-group") == self->group_ns &&
                                         index == self->next_index;
    /* B-frames before the end need the first frame after it. */
    if (frame.time_ns > FFMAX(self->to_ns, self->latest_ns) &&
        !(follows && self->reorders && self->latest_ns < self->to_ns)) {
        self->ended = true;
        if (follows) /* the last frame is still on display at --from */
            self->from_ns = FFMIN(self->from_ns, self->latest_ns);
        return;
    }
    if (frame.key)
        begin_group(self, &frame, labels, follows);
    self->next_index += frame.key || follows;
    if (!frame.key && (!follows || (frame.time_ns < self->group_ns && !self->continues))) {
        self->skipped += frame.time_ns >= self->from_ns;
        return;
    }
    self->latest_ns = FFMAX(self->latest_ns, frame.time_ns);
    frame.data = cli_must(buf_dup(self->value.data, (uint32_t)self->value.size));
    cli_must_status(bytes_append(&self->group, &frame, sizeof(frame)));
}

static void add_line(struct clip *self)
{
    json_auto_t *version = json_loadb((const char *)self->line.data, self->line.size, 0, NULL);
    const int64_t number = json_integer_value(json_object_get(version, "version"));
    self->line.size = 0;
    if (number == 0) {
        cli_complain(&self->options.common, "%s did not respond with a history; is it a Sluice gateway?",
                     self->options.common.url);
        self->failed = true;
    } else if (number > self->version) {
        self->version = number;
        self->commit_ns = number_of(version, "time_ns");
        add_version(self, version);
    }
}

static bool on_data(void *arg, const char *data, size_t size)
{
    struct clip *self = arg;
    for (const char *end = data + size; data < end && !self->ended && !self->failed;) {
        const char *newline = memchr(data, '\n', (size_t)(end - data)), *next = newline != NULL ? newline + 1 : end;
        cli_must_status(bytes_append(&self->line, data, (size_t)(next - data)));
        if (newline != NULL)
            add_line(self);
        data = next;
    }
    return !self->ended && !self->failed;
}

/* Moves the stream's start to the frame at an event time. The results are -1 if there is no such frame. */
static int find_frame(struct clip *self, int64_t time_ns, int64_t *out_time_ns, int64_t *out_group_ns)
{
    struct bytes path = {0};
    cli_key_path(&path, "/v1/history/", self->options.key);
    cli_must_status(bytes_printf(&path, "?clock=object&order=desc&limit=1&to=%" PRId64 "ns", time_ns));
    struct http_request request = {
        .method = "GET", .path = cli_text(&path), .what = self->options.key, .quiet = {404, 410}};
    struct http_answer answer = {0};
    int status = http_call(&self->options.common, &request, &answer);
    json_auto_t *page = json_loads(cli_text(&answer.body), 0, NULL);
    const json_t *version = json_array_get(json_object_get(page, "versions"), 0);
    self->commit_ns = number_of(version, "time_ns");
    *out_time_ns = number_of(version, "object_time_ns");
    *out_group_ns = number_of(json_object_get(version, "labels"), "video-group");
    if (self->refreshing_ns == 0 && *out_time_ns == *out_group_ns &&
        json_object_get(json_object_get(version, "labels"), "video-refresh") != NULL)
        self->refreshing_ns = *out_group_ns;
    if (answer.status == 404 || answer.status == 410)
        status = CLI_OK;
    http_answer_free(&answer);
    bytes_free(&path);
    return status;
}

/* Goes back from --from to a key frame. Where that fails, the stream starts with the oldest version. */
static int find_start(struct clip *self)
{
    for (int64_t time_ns = self->from_ns, group_ns = 0; time_ns > 0;) {
        int64_t found_ns = 0;
        const int status = find_frame(self, time_ns, &found_ns, &group_ns);
        if (status != CLI_OK || group_ns < 0 || (group_ns == found_ns && group_ns != self->refreshing_ns))
            return status;
        time_ns = FFMIN(group_ns, FFMIN(found_ns, time_ns) - 1); /* a leading frame needs the group before its own */
    }
    return CLI_OK;
}

/* Continues a stream that a failover or retention has broken off. */
static int read_history(struct clip *self)
{
    for (int attempts = 1;; attempts++) {
        const int64_t before = self->version;
        struct bytes path = {0};
        cli_key_path(&path, "/v1/history/", self->options.key);
        cli_must_status(bytes_printf(&path, "?data=true&truncate=true"));
        if (self->commit_ns > 0)
            cli_must_status(bytes_printf(&path, "&from=%" PRId64, self->commit_ns));
        struct http_request request = {.method = "GET",
                                       .path = cli_text(&path),
                                       .what = self->options.key,
                                       .resumes = before > 0,
                                       .sink = on_data,
                                       .arg = self};
        struct http_answer answer = {0};
        http_add(&self->options.common, &request, "Accept", "application/x-ndjson");
        self->line.size = 0;
        const int status = http_call(&self->options.common, &request, &answer);
        const bool gone = answer.status == 410, broken = status != CLI_OK && (answer.sunk || gone);
        http_answer_free(&answer);
        bytes_free(&path);
        if (self->failed || self->ended)
            return self->failed ? CLI_ERROR : CLI_OK;
        attempts = self->version > before ? 0 : attempts;
        if (!broken || attempts == ATTEMPTS_MAX)
            return status;
        cli_complain(&self->options.common, "continuing with the next stored frame");
        if (gone)
            self->commit_ns = 0;
    }
}

static int finish(struct clip *self)
{
    const struct cli_common *common = &self->options.common;
    const struct mp4 *file = &self->file;
    if (self->skipped > 0)
        cli_complain(common, "warning: left out %zu frames, because frames that they depend on are gone",
                     self->skipped);
    if (file->frames == 0) {
        cli_complain(common, "%s has no video frames in this range; \"sluice history\" lists its versions",
                     self->options.key);
        return CLI_NOT_FOUND;
    }
    if (self->gaps > 0)
        cli_complain(common, "warning: the recording has %zu gap%s in this range", self->gaps,
                     self->gaps > 1 ? "s" : "");
    if (!mp4_finish(&self->file))
        return CLI_ERROR;
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    clock_format_rfc3339((uint64_t)file->first_ns, from);
    clock_format_rfc3339((uint64_t)file->last_ns, to);
    json_auto_t *summary = json_pack("{s:I, s:I, s:I, s:s, s:s}", "frames", (json_int_t)file->frames, "skipped",
                                     (json_int_t)self->skipped, "gaps", (json_int_t)self->gaps, "from", from, "to", to);
    if (common->json)
        cli_print_json(summary);
    else
        printf("%s: %zu frames from %s to %s\n", file->path, file->frames, from, to);
    return CLI_OK;
}

static int64_t time_or(const char *text, int64_t otherwise)
{
    uint64_t ns = 0;
    return clock_parse(text, strlen(text), &ns) ? (int64_t)FFMIN(ns, INT64_MAX) : otherwise;
}

static int write_clip(struct clip *self)
{
    int status = find_start(self);
    if (status == CLI_OK)
        status = read_history(self);
    end_group(self, status == CLI_OK && self->latest_ns >= self->from_ns, INT64_MAX);
    if (status == CLI_OK)
        status = self->failed ? CLI_ERROR : finish(self);
    mp4_deinit(&self->file);
    bytes_free(&self->group);
    bytes_free(&self->value);
    bytes_free(&self->line);
    return status;
}

int video_clip(int argc, char **argv)
{
    struct clip self = {0};
    clip_options_parse(argc, argv, &self.options);
    self.from_ns = time_or(self.options.from, 0);
    self.to_ns = time_or(self.options.to, INT64_MAX);
    if (self.from_ns > self.to_ns) {
        cli_complain(&self.options.common, "--from is later than --to");
        return CLI_USAGE;
    }
    self.file = (struct mp4){.common = &self.options.common, .path = self.options.output};
    struct clip again = self;
    const int status = write_clip(&self);
    again.file.sets_change = true;
    return self.file.sets_change ? write_clip(&again) : status;
}
