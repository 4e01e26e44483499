/* Options from an INI file. inih splits the lines into names and values. This file adds quotes, comments after `#` and
 * indented settings in such a way that files written without them in mind keep their meaning. */
#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/options/option__.h"
#include "core/base/text_file.h"

#define FILE_BYTES_MAX (1 << 20)
#define LINE_BYTES_MAX 8192
#define BLANKS         " \t"
#define NO_BREAK_SPACE "\xc2\xa0"

struct ini {
    const struct option_reader *reader;
    const char *path;
    const char *at, *end;
    int line;
    size_t indent, setting_indent;     /* of this line, and of the last one that named an option */
    bool continues;                    /* this line is another value of `previous` */
    const struct option_row *previous; /* NULL at the start of a section */
    int failed_line;
    char why[OPTION_ERROR_BYTES];
};

static bool fail(struct ini *self, const char *why)
{
    if (why != NULL)
        snprintf(self->why, sizeof(self->why), "%s", why);
    self->failed_line = self->line;
    return false;
}

/* These also remove no-break spaces, which come with text that was copied from a web page. */
static const char *skip_blanks(const char *text)
{
    for (text += strspn(text, BLANKS); strncmp(text, NO_BREAK_SPACE, 2) == 0; text += strspn(text, BLANKS))
        text += 2;
    return text;
}

static size_t trimmed_length(const char *text, size_t length)
{
    for (;;) {
        if (length > 0 && isspace((unsigned char)text[length - 1]))
            length--;
        else if (length > 1 && memcmp(text + length - 2, NO_BREAK_SPACE, 2) == 0)
            length -= 2;
        else
            return length;
    }
}

/* Accepts any letter case, `_` for `-`, and the dashes of the command line. */
static const struct option_row *find(const struct ini *self, const char *key, size_t length)
{
    char name[OPTION_NAME_BYTES];
    length = trimmed_length(key, length);
    if (length >= sizeof(name))
        return NULL;
    for (size_t i = 0; i < length; i++)
        name[i] = (char)(key[i] == '_' ? '-' : tolower((unsigned char)key[i]));
    name[length] = '\0';
    return option_find(self->reader->table, strncmp(name, "--", 2) == 0 ? name + 2 : name);
}

/* To inih, every indented line is another value of the option above it. Here it is a setting if it names an option,
 * except below a repeatable option that is indented less, where `role=db` can be a label. */
static bool is_continuation(const struct ini *self, const char *content)
{
    if (self->previous == NULL || self->indent == 0)
        return false;
    if (self->previous->repeatable && self->indent > self->setting_indent)
        return true;
    if (self->reader->section != NULL) /* no release has read such files the way inih does */
        return false;
    size_t key = strcspn(content, "=:");
    return *content != '[' && (content[key] == '\0' || find(self, content, key) == NULL);
}

/* inih truncates the name of a section, and does not report an empty section. */
static bool begin_section(struct ini *self, const char *line)
{
    char name[LINE_BYTES_MAX + 1];
    const char *begin = skip_blanks(line + 1), *end = strchr(begin, ']');
    self->previous = NULL;
    if (self->reader->section == NULL)
        return true;
    if (end == NULL || strchr("#;\r", *skip_blanks(end + 1)) == NULL || strchr("\"'", *begin) != NULL)
        return fail(self, "expected [NAME] without quotes, on a line of its own");
    snprintf(name, sizeof(name), "%.*s", (int)trimmed_length(begin, (size_t)(end - begin)), begin);
    return self->reader->section(self->reader->settings, name, self->why) || fail(self, NULL);
}

static char *next_line(char *out, int capacity, void *stream)
{
    struct ini *self = stream;
    if (self->at == self->end || self->failed_line != 0)
        return NULL;
    const char *begin = self->at, *newline = memchr(begin, '\n', (size_t)(self->end - begin));
    size_t length = (size_t)((newline != NULL ? newline : self->end) - begin);
    self->at += length + (newline != NULL);
    self->line++;
    if (length > LINE_BYTES_MAX || length >= (size_t)capacity) {
        (void)fail(self, "the line is longer than the limit of 8192 bytes");
        return NULL;
    }
    memcpy(out, begin, length);
    out[length] = '\0';
    self->indent = strspn(out, BLANKS);
    const char *content = out + self->indent, *carriage_return = strchr(out, '\r');
    if (carriage_return != NULL && carriage_return[strspn(carriage_return, "\r" BLANKS)] != '\0') {
        (void)fail(self, "a carriage return is inside the line; save the file with LF or CRLF line ends");
        return NULL;
    }
    self->continues = is_continuation(self, content);
    if (self->continues)
        return out;
    if (*content == '[' && !begin_section(self, content))
        return NULL;
    return memmove(out, content, length - self->indent + 1);
}

/* Cuts `value` at the first of `marks` that follows a blank, and then removes trailing blanks. With `spaced`, a blank
 * or the end must also follow the mark. */
static void cut_comment(char *value, const char *marks, bool spaced)
{
    size_t length = 0;
    for (; value[length] != '\0'; length++)
        if (length > 0 && isspace((unsigned char)value[length - 1]) && strchr(marks, value[length]) != NULL &&
            (!spaced || value[length + 1] == '\0' || isspace((unsigned char)value[length + 1])))
            break;
    while (length > 0 && isspace((unsigned char)value[length - 1]))
        length--;
    value[length] = '\0';
}

/* Copies the text between the quotes if `raw` is one quoted string and perhaps a comment. There are no escapes. */
static bool unquote(const char *raw, char *out)
{
    const char *close = *raw == '"' || *raw == '\'' ? strchr(raw + 1, *raw) : NULL;
    if (close == NULL || strchr("#;", close[1 + strspn(close + 1, BLANKS)]) == NULL)
        return false;
    memcpy(out, raw + 1, (size_t)(close - raw - 1));
    out[close - raw - 1] = '\0';
    return true;
}

static bool begins_with_quote(const char *text)
{
    static const char *const quotes[] = {"\"", "'", "“", "”", "„", "‘", "’"};
    for (size_t i = 0; i < sizeof(quotes) / sizeof(quotes[0]); i++)
        if (strncmp(text, quotes[i], strlen(quotes[i])) == 0)
            return true;
    return false;
}

static bool set(struct ini *self, const struct option_row *row, const char *raw)
{
    char literal[LINE_BYTES_MAX + 1], value[LINE_BYTES_MAX + 1];
    bool is_text = row->kind == OPTION_TEXT || row->kind == OPTION_PATH || row->kind == OPTION_LIST;
    bool quoted = unquote(skip_blanks(raw), value);
    /* Only ` ;` was a comment in the first release, and `literal` is what that release reads. */
    snprintf(literal, sizeof(literal), "%s", *raw == ';' ? "" : raw);
    cut_comment(literal, ";", false);
    if (!quoted) {
        snprintf(value, sizeof(value), "%s", strncmp(literal, "# ", 2) == 0 ? "" : skip_blanks(literal));
        cut_comment(value, "#", is_text);
        value[trimmed_length(value, strlen(value))] = '\0';
    }
    if (row->kind == OPTION_PATH && strcmp(value, literal) != 0 && access(literal, F_OK) == 0) {
        /* A node must not start empty because its path is now read differently. */
        snprintf(self->why, sizeof(self->why),
                 "%.700s exists, but the quotes, `#` or no-break spaces of this line are not part of the path; rename "
                 "it, or "
                 "put its whole name in quotes",
                 literal);
        return fail(self, NULL);
    }
    if (!quoted && is_text && begins_with_quote(value) && access(value, F_OK) != 0) {
        static const char advice[] =
            "a quoted value needs a pair of straight quotes, and only a comment may follow them";
        if (row->kind != OPTION_TEXT)
            return fail(self, advice);
        LOG_WARN("config", "%s, line %d: the value is %s, with its quote; %s", self->path, self->line, value, advice);
    } else if (!quoted && is_text && (strstr(value, " #") != NULL || strstr(value, "\t#") != NULL)) {
        LOG_WARN("config",
                 "%s, line %d: the value is \"%s\"; quote it, or put a space after `#` if that starts a comment",
                 self->path, self->line, value);
    }
    return option__apply(self->reader, row, value, self->why) || fail(self, NULL);
}

static int on_setting(void *arg, const char *section, const char *name, const char *raw)
{
    struct ini *self = arg;
    (void)section;
    if (!self->continues) {
        self->previous = find(self, name, strlen(name));
        self->setting_indent = self->indent;
    }
    if (self->previous == NULL)
        return option_refuse("the name of an option (see --help)", name, self->why) || fail(self, NULL);
    return set(self, self->previous, raw);
}

bool option_read_ini(const struct option_reader *reader, const char *path, const char *text, size_t size,
                     char error[OPTION_ERROR_BYTES])
{
    struct ini self = {.reader = reader, .path = path, .at = text, .end = text + size};
    /* Debian's inih has these settings as variables. A comment mark may be inside quotes, which inih does not know. */
    int max_line = ini_max_line;
    ini_max_line = LINE_BYTES_MAX + 3;
    ini_allow_inline_comments = false;
    int line = ini_parse_stream(next_line, &self, on_setting, &self);
    ini_allow_inline_comments = true;
    ini_max_line = max_line;
    if (line == 0 && self.failed_line == 0)
        return true;
    bool syntax = line != 0 && line != self.failed_line;
    snprintf(error, OPTION_ERROR_BYTES, "%.200s, line %d: %.780s", path, syntax ? line : self.failed_line,
             syntax ? "expected NAME = VALUE" : self.why);
    return false;
}

bool option_read_file(const struct option_reader *self, const char *path, char error[OPTION_ERROR_BYTES])
{
    struct bytes text = {0};
    FILE *file = fopen(path, "re");
    const char *why = text_file_read(file, FILE_BYTES_MAX, "it is larger than the limit of 1 MiB", &text);
    if (file != NULL)
        fclose(file);
    if (why != NULL)
        snprintf(error, OPTION_ERROR_BYTES, "the configuration file %.200s cannot be read: %s", path, why);
    const bool good = why == NULL && option_read_ini(self, path, (const char *)text.data, text.size, error);
    bytes_free(&text);
    return good;
}
