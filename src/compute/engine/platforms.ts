/** The platforms for which onnxruntime-node has a library. */
const PLATFORMS = ['linux/x64', 'linux/arm64', 'darwin/arm64', 'win32/x64', 'win32/arm64']

/** What onnxruntime's library needs of each system. A new Windows lacks MSVCP140.dll. */
const NEEDS: Readonly<Record<string, string>> = {
  win32: "install Microsoft's Visual C++ Redistributable; if you have it, ",
  darwin: 'it needs macOS 14 or newer; if you have that, ',
}

/** What to do if onnxruntime-node does not load. Installing it again helps only on its platforms. */
export function runtimeRemedy(platform = `${process.platform}/${process.arch}`): string {
  if (PLATFORMS.includes(platform))
    return `${NEEDS[platform.split('/')[0]!] ?? ''}run npm rebuild onnxruntime-node, or reinstall with npm ci`
  const rosetta = platform === 'darwin/x64' ? ' (on Apple silicon, install Node for arm64)' : ''
  return `ONNX Runtime supports ${PLATFORMS.join(', ')}, not ${platform}${rosetta}: use a Linux container, a browser or the slow --backend javascript`
}
