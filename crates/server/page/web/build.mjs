// Makes the page's assets. Runs where its packages are, because a module given as text finds them there:
//
//   cd <packages> && node --input-type=module --eval "$(cat build.mjs)" -- <this folder> <folder of the assets>

import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { create, fromBinary, toBinary } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { build } from 'esbuild'

const [source, assets] = process.argv.slice(-2)
const BROWSERS = ['chrome109', 'firefox115', 'safari16.4']
const SERVICES = ['room_service', 'messaging_service', 'participant_service'].map((name) => `conclave/v1/${name}.proto`)

/** Of all descriptors those of the services that the page calls, and what they use. */
function used(bytes) {
  const files = new Map(fromBinary(FileDescriptorSetSchema, bytes).file.map((file) => [file.name, file]))
  // The page reads no options, and their file imports the large descriptor.proto.
  for (const file of files.values()) file.dependency = file.dependency.filter((name) => name !== 'conclave/v1/options.proto')
  const wanted = new Set(SERVICES)
  for (const name of wanted) files.get(name).dependency.forEach((dependency) => wanted.add(dependency))
  const file = [...files.values()].filter(({ name }) => wanted.has(name))
  return toBinary(FileDescriptorSetSchema, create(FileDescriptorSetSchema, { file }))
}

const descriptors = {
  name: 'descriptors',
  setup: ({ onLoad }) => onLoad({ filter: /\.binpb$/ }, ({ path }) => ({
    contents: used(readFileSync(path)), loader: 'binary'
  }))
}

const common = { absWorkingDir: process.cwd(), bundle: true, minify: true, target: BROWSERS, logLevel: 'warning' }
mkdirSync(assets, { recursive: true })
const { metafile } = await build({
  ...common,
  entryPoints: [join(source, 'main.js')],
  outfile: join(assets, 'page.js'),
  format: 'esm',
  // The packages' licences stand in a file of their own.
  legalComments: 'none',
  banner: { js: '/* Made from crates/server/page/web by `cargo xtask page`. Licences: /assets/licences.txt */' },
  nodePaths: [join(process.cwd(), 'node_modules')],
  metafile: true,
  plugins: [descriptors]
})
await build({ ...common, entryPoints: [join(source, 'page.css')], outfile: join(assets, 'page.css') })
for (const file of ['index.html', 'icon.svg']) copyFileSync(join(source, file), join(assets, file))
writeFileSync(join(assets, 'licences.txt'), licences())

/** Every package of which something is in the page, with its terms. */
function licences() {
  const [output] = Object.values(metafile.outputs)
  const packages = new Map()
  for (const [path, { bytesInOutput }] of Object.entries(output.inputs)) {
    const name = /.*node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(path)?.[1]
    if (name && bytesInOutput > 0) packages.set(name, [...packages.get(name) ?? [], path])
  }
  const names = [...packages.keys()].sort()
  const apache = `Apache-2.0\n\n${readFileSync(join(source, '../../../../LICENSE'), 'utf8').trim()}\n`
  return [...names.map((name) => licence(name, packages.get(name))), apache].join(`\n${'-'.repeat(80)}\n\n`)
}

/** The licence that a package brings, or what its files say at their beginning. */
function licence(name, paths) {
  const folder = join('node_modules', name)
  const { version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const file = readdirSync(folder).find((file) => /^licen[cs]e/i.test(file))
  const heads = () => paths.map((path) => /^(?:\/\/.*\n)*/.exec(readFileSync(path, 'utf8'))[0].replace(/^\/\/ ?/gm, '').trim())
  const terms = file ? [readFileSync(join(folder, file), 'utf8').trim()] : [...new Set(heads())].filter(Boolean).sort()
  return `${[`${name} ${version}: ${license}`, ...terms].join('\n\n')}\n`
}
