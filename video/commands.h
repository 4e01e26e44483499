/* The commands of sluice-video. Each returns an exit status. */
#ifndef VIDEO_COMMANDS_H
#define VIDEO_COMMANDS_H

struct cameras_options;

int video_bridge(int argc, char **argv);
int video_probe(const struct cameras_options *options);
int video_clip(int argc, char **argv);

#endif
