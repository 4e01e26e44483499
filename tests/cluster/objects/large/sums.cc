/* Reports a sum of the event's value and of NAME/other, and what a put of the event's value returns. */
#include "api/sluice_lambda.hpp"

static std::string sum(std::string_view bytes)
{
    uint64_t total = 0;
    for (size_t at = 0; at < bytes.size(); at += 4099)
        total += static_cast<unsigned char>(bytes[at]);
    return "[" + std::to_string(bytes.size()) + ", " + std::to_string(total) + "]";
}

SLUICE_LAMBDA(config)
{
    const size_t end = config.rfind('"'), start = config.rfind('"', end - 1) + 1;
    const std::string name = config.substr(start, end - start);
    sluice::on_prefix(name + "/in/", [name](auto &event, auto &context) {
        std::string refusal;
        try {
            context.put(name + "/copy", event.value());
        } catch (const sluice::error &failure) {
            refusal = failure.what();
        }
        context.put(name + "/out/1", "[" + sum(event.value()) + ", " + sum(context.get(name + "/other")->value()) +
                                         ", \"" + refusal + "\"]");
    });
}
