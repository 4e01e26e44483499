variables:
  detector:  # the path of an ONNX file

objects:
  models/detector.onnx: {file: ${detector}}

lambdas: {detect: ../detect/, track: track/, fit: fit/}

graphs:
  people:
    description: From a camera frame to a trajectory for each person in it
    cut: origin
    vertices:
      - name: detect
        prefix: people/frames/
        lambda: detect
        config: {from: people/frames/, to: people/boxes/, labels: [person], score_min: 0.9}
      - {name: track, prefix: people/boxes/, lambda: track}
      # At the origin's cut it would miss the positions from earlier frames that were still in the pipeline.
      - {name: fit, prefix: people/positions/, lambda: fit, cut: event}
      - {name: seen, prefix: people/seen/}
      - {name: trajectories, prefix: people/trajectories/}
    edges: [{from: detect, to: track}, {from: track, to: fit}, {from: track, to: seen}, {from: fit, to: trajectories}]
