/* Output buffers and pins from C++ and C. It watches the prefix "cc/". */
#include "api/sluice_lambda.hpp"

static void *pinned;
static std::string_view kept;

SLUICE_LAMBDA(config)
{
    sluice::on_prefix("cc/widen/", [](const sluice::event &event, sluice::context &context) {
        auto output = context.buffer<uint16_t>(event.value().size());
        for (size_t i = 0; i < output.size(); i++)
            output[i] = static_cast<uint8_t>(event.value()[i]);
        context.put("wide/" + std::string(event.key()), output);
    });
    /* Writes the previous event's value. */
    sluice::on_key("cc/delay", [](const sluice::event &event, sluice::context &context) {
        const sluice_host *host = context.host();
        if (pinned != nullptr) {
            context.put("delayed", kept);
            host->unpin(pinned);
        }
        kept = event.value();
        pinned = host->pin(context.raw(), kept.data());
    });
}
