#include "protocol/text/file_type.h"

#include <string.h>
#include <strings.h>

static const struct {
    const char *extension, *type;
} types[] = {
    {"avif", "image/avif"},       {"bin", "application/octet-stream"},
    {"css", "text/css"},          {"csv", "text/csv"},
    {"gif", "image/gif"},         {"gz", "application/gzip"},
    {"htm", "text/html"},         {"html", "text/html"},
    {"jpeg", "image/jpeg"},       {"jpg", "image/jpeg"},
    {"js", "text/javascript"},    {"json", "application/json"},
    {"md", "text/markdown"},      {"mp3", "audio/mpeg"},
    {"mp4", "video/mp4"},         {"ndjson", "application/x-ndjson"},
    {"pdf", "application/pdf"},   {"png", "image/png"},
    {"svg", "image/svg+xml"},     {"tar", "application/x-tar"},
    {"txt", "text/plain"},        {"wasm", "application/wasm"},
    {"wav", "audio/wav"},         {"webm", "video/webm"},
    {"webp", "image/webp"},       {"xml", "application/xml"},
    {"yaml", "application/yaml"}, {"yml", "application/yaml"},
    {"zip", "application/zip"},
};

const char *file_type_of(const char *path)
{
    const char *dot = strrchr(path, '.');
    for (size_t i = 0; dot != nullptr && i < sizeof(types) / sizeof(types[0]); i++)
        if (strcasecmp(dot + 1, types[i].extension) == 0)
            return types[i].type;
    return nullptr;
}
