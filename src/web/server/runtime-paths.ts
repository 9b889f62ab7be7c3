const pathsOf = (build: string): readonly string[] => [`/${build}.mjs`, `/${build}.wasm`]

/** The files of ONNX Runtime, which it loads by name: one build for the processor, and one for WebGPU in any browser. */
export const RUNTIME_PATHS = {
  cpu: pathsOf('ort-wasm-simd-threaded'),
  webgpu: pathsOf('ort-wasm-simd-threaded.asyncify'),
} as const
