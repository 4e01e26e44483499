/* probe.c in C++, with a result that can be neither copied nor moved. */
#include <atomic>

#include "api/sluice_lambda.hpp"

static std::atomic<int> live;

struct model {
    // NOLINTNEXTLINE(bugprone-suspicious-stringview-data-usage): the test's model ends at its first NUL
    explicit model(const sluice::load &file) : text(file.value().data()), version(file.version()) { live++; }
    model(const model &) = delete;
    ~model() { live--; }
    std::string text;
    uint64_t version;
};

SLUICE_LAMBDA(config)
{
    const size_t end = config.rfind('"'), start = config.rfind('"', end - 1) + 1;
    const std::string name = config.substr(start, end - start);
    auto cached = sluice::make_resource(name + "/model", [](sluice::load &file) {
        if (file.value().substr(0, 6) == "raise ")
            throw std::runtime_error(file.value().data() + 6);
        return model(file);
    });
    sluice::on_prefix(name + "/in/", [name, cached](auto &event, auto &context) {
        std::string text;
        try {
            const model &found = cached.get(context);
            text = R"([{"text": ")" + found.text + R"(", "version": )" + std::to_string(found.version) +
                   R"(, "live": )" + std::to_string(live) + "}]";
        } catch (const sluice::error &failure) {
            text = std::string(R"([{"error": ")") + failure.what() + "\"}]";
        }
        context.put(name + "/out" + event.key().substr(event.key().rfind('/')), text);
    });
}
