/** Those for which onnxruntime-node has a library. */
const PLATFORMS = ['linux/x64', 'linux/arm64', 'darwin/arm64', 'win32/x64', 'win32/arm64']

/** What to do if onnxruntime-node does not load. Installing it again helps only on its platforms. */
export function runtimeRemedy(platform = `${process.platform}/${process.arch}`): string {
  if (PLATFORMS.includes(platform)) return 'run npm rebuild onnxruntime-node, or reinstall with npm ci'
  const rosetta = platform === 'darwin/x64' ? ' (on Apple silicon, install Node for arm64)' : ''
  return `ONNX Runtime supports ${PLATFORMS.join(', ')}, not ${platform}${rosetta}: use a Linux container, a browser or the slow --backend javascript`
}
