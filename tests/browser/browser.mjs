// Opens web pages in Chromium windows and controls them through JSON lines.
//
//   node browser.mjs <chromium>
//
// Each line on standard input is a command, `{"do": …}`. Each command gets one reply line, in order: `{"answer": …}` or
// `{"failed": …}`. The browser exits when standard input closes.

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

import * as esbuild from 'esbuild'
import { chromium } from 'playwright-core'

const WITHIN_MS = 20_000
/** Disables DNS resolution, so that the page can load resources only from this machine. */
const ARGUMENTS = ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', '--disable-gpu', '--disable-dev-shm-usage']

const browser = await chromium.launch({ executablePath: process.argv.at(-1), args: ARGUMENTS })
const windows = []
/** The errors and warnings that the developer console would show. */
const complaints = []

/** Puts something into the clipboard and presses the keys that paste it. */
const paste = async (page, type, content) => {
  await page.context().grantPermissions(['clipboard-write'])
  await page.evaluate(([type, content]) => {
    const blob = new Blob([content], { type })
    return navigator.clipboard.write([new ClipboardItem({ [type]: blob })])
  }, [type, content])
  await page.locator('[contenteditable=true]').focus()
  await page.keyboard.press('Control+V')
}

/** Returns a screenshot as a data URL of just under `bytes` bytes, padded with zeros after the PNG. */
const picture = async (page, bytes) => {
  const type = 'data:image/png;base64,'
  const png = Buffer.alloc(Math.floor((bytes - type.length) / 4) * 3)
  png.set(await page.screenshot())
  return type + png.toString('base64')
}

const commands = {
  // Bundles a page's script, serves the page and the script, and returns the URL.
  serve: async ({ folder }) => {
    const { outputFiles: [script] } = await esbuild.build({
      entryPoints: [join(folder, 'editor.js')],
      write: false,
      bundle: true,
      format: 'esm',
      nodePaths: [join(process.cwd(), 'node_modules')]
    })
    // Do not use esbuild's own server: its process goes on running when a test kills this one.
    await esbuild.stop()
    const html = await readFile(join(folder, 'index.html'))
    const server = createServer((request, response) => {
      const [type, body] = request.url === '/page.js' ? ['text/javascript', script.contents] : ['text/html', html]
      response.writeHead(200, { 'content-type': `${type}; charset=utf-8` }).end(body)
    })
    await once(server.listen(0, '127.0.0.1').unref(), 'listening')
    return `http://127.0.0.1:${server.address().port}/`
  },
  open: async ({ url, dark, width, height }) => {
    const context = await browser.newContext({
      colorScheme: dark ? 'dark' : 'light', viewport: { width, height }, locale: 'en-GB', timezoneId: 'UTC'
    })
    const page = await context.newPage()
    page.setDefaultTimeout(WITHIN_MS)
    page.on('pageerror', (error) => complaints.push(String(error)))
    page.on('console', (line) => {
      if (['error', 'warning'].includes(line.type())) complaints.push(`${line.type()}: ${line.text()}`)
    })
    await page.goto(url)
    return windows.push(page) - 1
  },
  type: async ({ window, text }) => {
    await windows[window].locator('[contenteditable=true]').focus()
    await windows[window].keyboard.press('Control+End')
    await windows[window].keyboard.type(text)
  },
  pastePicture: async ({ window, bytes }) =>
    paste(windows[window], 'text/html', `<img src="${await picture(windows[window], bytes)}">`),
  texts: ({ window, selector }) => windows[window].locator(selector).allInnerTexts(),
  // Saves one screenshot that shows all windows side by side.
  picture: async ({ path }) => {
    const shots = await Promise.all(windows.map((page) => page.screenshot()))
    const sizes = windows.map((page) => page.viewportSize())
    const width = sizes.reduce((sum, size) => sum + size.width + 16, 16)
    const page = await browser.newPage({ viewport: { width, height: sizes[0].height + 32 } })
    const images = shots.map((shot) => `<img src="data:image/png;base64,${shot.toString('base64')}">`)
    await page.setContent(`<style>body{margin:16px;display:flex;gap:16px;background:#8d95a3}img{border-radius:8px}</style>${images.join('')}`)
    await page.screenshot({ path })
    await page.close()
  },
  complaints: () => complaints
}

const say = (line) => process.stdout.write(JSON.stringify(line) + '\n')

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line)
  try {
    say({ answer: await commands[command.do](command) ?? null })
  } catch (error) {
    say({ failed: String(error) })
  }
}
await browser.close()
