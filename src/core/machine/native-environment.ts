/**
 * Sets the variables that native libraries read when they load, unless the user has. It must run before a thread that
 * loads one is started, because a thread has only a copy of the environment, which native code does not see.
 */
export function setNativeEnvironment(): void {
  // ONNX Runtime reports to its maker unless told not to.
  process.env.ORT_DISABLE_TELEMETRY ??= '1'
  // TensorFlow would reserve nearly all memory of every visible GPU, which leaves none for a second peer.
  process.env.TF_FORCE_GPU_ALLOW_GROWTH ??= 'true'
}
