variables:  # the paths of ONNX files
  detector:
  embedder:

objects:
  models/detector.onnx: {file: ${detector}}
  models/embedder.onnx: {file: ${embedder}}

lambdas: {detect: ../detect/, identify: identify/, decide: decide/}

graphs:
  dairy:
    description: From a camera frame to a decision for each animal in it
    cut: origin
    vertices:
      - name: detect
        prefix: dairy/frames/
        lambda: detect
        config:
          from: dairy/frames/
          to: dairy/boxes/
          labels: [cow, horse, sheep, dog, cat, bird, bear, elephant, zebra, giraffe]
          score_min: 0.8
      - {name: identify, prefix: dairy/boxes/, lambda: identify, config: {similarity_min: 0.8}}
      - {name: decide, prefix: dairy/animals/, lambda: decide}
      - {name: gates, prefix: dairy/decisions/}
    edges: [{from: detect, to: identify}, {from: identify, to: decide}, {from: decide, to: gates}]
