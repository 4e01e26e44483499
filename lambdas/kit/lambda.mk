# For a lambda's own Makefile:
#
#     LAMBDA := motion              # builds motion.so from all *.c and *.cc beside the Makefile
#     LDLIBS := -ljpeg -ljansson
#     include /path/to/sluice/lambdas/kit/lambda.mk
#
# `make` builds it, `make upload SLUICE_URL=http://127.0.0.1:8080 CONFIG='{"threshold":0.01}'` puts it into service,
# `make log` follows what it prints, `make remove` takes it out of service.

sluice := $(abspath $(dir $(lastword $(MAKEFILE_LIST)))/../..)
SLUICE_URL ?= http://127.0.0.1:8080
CONFIG ?= {}
CFLAGS ?= -O2 -g -Wall -Wextra
CXXFLAGS ?= -std=c++17 -fno-gnu-unique $(CFLAGS)
curl := curl --silent --show-error --fail-with-body
# The token goes through a pipe, because make prints its commands and ps shows their arguments.
ifneq ($(SLUICE_TOKEN),)
export SLUICE_TOKEN
curl := printf 'Authorization: Bearer %s\n' "$$SLUICE_TOKEN" | $(curl) -H @-
endif

shared := -fPIC -fvisibility=hidden -I$(sluice) -I$(sluice)/api
$(LAMBDA).so: $(addsuffix .o,$(wildcard *.c *.cc))
	$(if $(filter %.cc.o,$^),$(CXX),$(CC)) -shared -o $@ $^ $(LDFLAGS) $(LDLIBS)
%.c.o: %.c $(sluice)/api/sluice_lambda.h
	$(CC) $(CFLAGS) $(shared) -c -o $@ $<
%.cc.o: %.cc $(sluice)/api/sluice_lambda.h $(sluice)/api/sluice_lambda.hpp
	$(CXX) $(CXXFLAGS) $(shared) -c -o $@ $<

.PHONY: upload log remove
upload: $(LAMBDA).so
	$(curl) -F file=@$(LAMBDA).so -F 'manifest={"name":"$(LAMBDA)","config":$(CONFIG)};type=application/json' $(SLUICE_URL)/v1/lambdas
log:
	$(curl) --no-buffer $(SLUICE_URL)/v1/lambdas/$(LAMBDA)/log
remove:
	$(curl) -X DELETE $(SLUICE_URL)/v1/lambdas/$(LAMBDA)
