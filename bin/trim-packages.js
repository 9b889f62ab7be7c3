/**
 * Removes what a machine does not need when npm installs murmur: 500 MB in a clone.
 *
 * onnxruntime-node has the libraries of all platforms. Its own install script downloads CUDA's from outside the npm registry, and
 * the whole installation fails where that is out of reach. It downloads nothing if it finds files of their names, and npm runs the
 * `preinstall` scripts of all packages first. A clone is trimmed by `postinstall`, because npm 12 runs a project's own `preinstall`
 * before it has installed anything.
 */
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

// `npm install --os --cpu` installs for another machine.
const platform = process.env.npm_config_os || process.platform
const architecture = process.env.npm_config_cpu || process.arch

const isClone = existsSync(new URL('../src', import.meta.url))
if (process.env.npm_lifecycle_event === (isClone ? 'preinstall' : 'postinstall')) process.exit()

try {
  const libraries = join(folderOf('onnxruntime-node'), 'bin')
  for (const version of readdirSync(libraries)) keepOwn(join(libraries, version))
  for (const name of ['core', 'layers', 'backend-cpu']) dropMaps(folderOf(`@tensorflow/tfjs-${name}`))
  if (isClone) trimClone(fileURLToPath(new URL('../node_modules', import.meta.url)))
} catch (error) {
  if (error.code !== 'MODULE_NOT_FOUND')
    console.error(`murmur: could not trim the installed packages: ${error.message}`)
}

function folderOf(name) {
  return dirname(createRequire(import.meta.url).resolve(`${name}/package.json`))
}

function keepOwn(libraries) {
  const own = join(libraries, platform, architecture)
  if (!existsSync(own)) return
  keepOnly(platform, libraries)
  keepOnly(architecture, dirname(own))
  if (platform === 'linux' && architecture === 'x64') declineCuda(own)
}

function keepOnly(name, folder) {
  for (const other of readdirSync(folder)) if (other !== name) rmSync(join(folder, other), { recursive: true })
}

/** `ONNXRUNTIME_NODE_INSTALL=true` replaces these empty files: docs/guides/backends.md. */
function declineCuda(folder) {
  for (const name of ['cuda', 'shared', 'tensorrt']) {
    const path = join(folder, `libonnxruntime_providers_${name}.so`)
    if (!existsSync(path)) writeFileSync(path, '')
  }
}

/** Whoever installs the package may have some of these packages for something else. */
function trimClone(packages) {
  dropMaps(packages)
  keepServed(join(packages, 'onnxruntime-web'))
  // Headers, and a second link to the executable.
  rmSync(join(packages, 'node', 'node_modules'), { recursive: true, force: true })
}

/** Source maps, with which browsers show the code of these packages as it was before it was compiled. */
function dropMaps(folder) {
  for (const path of readdirSync(folder, { recursive: true })) if (path.endsWith('.map')) rmSync(join(folder, path))
}

/** Of ONNX Runtime for browsers: the builds for the processor and for WebGPU, which src/web/bundle.ts packs. */
function keepServed(runtime) {
  const builds = join(runtime, 'dist')
  const served = /^(ort\.(wasm|webgpu)\.min|ort-wasm-simd-threaded(\.asyncify)?)\.(mjs|wasm)$/
  for (const name of readdirSync(builds)) if (!served.test(name)) rmSync(join(builds, name))
  for (const name of ['lib', 'node_modules']) rmSync(join(runtime, name), { recursive: true, force: true })
}
