import { hash } from 'node:crypto'
import { files } from './files.ts'

/** A file of the dashboard. */
export interface Asset {
  readonly type: string
  readonly content: string
}

const TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
}

/** All addresses in the pages are relative, so that a proxy may serve them below a prefix. That needs a slash after the prefix. */
const ADD_SLASH = String.raw`if (!/\/(index\.html)?$/.test(location.pathname)) location.pathname += '/'`

/** The pages load only their own files, and no other page can show them in a frame. */
export const POLICY: string = [
  "default-src 'self'",
  `script-src 'self' 'sha256-${hash('sha256', ADD_SLASH, 'base64')}'`,
  "frame-ancestors 'none'",
].join('; ')

/** @returns null if the dashboard has no such file */
export function assetAt(path: string): Asset | null {
  const name = path === '/' ? 'index.html' : path.slice(1)
  const type = /^[\w-]+\.(html|css|js|svg)$/.exec(name)?.[1]
  const content = type === undefined ? undefined : files().page[name]
  if (type === undefined || content === undefined) return null
  const script = `</title><script>${ADD_SLASH}</script>`
  return { type: TYPES[type]!, content: type === 'html' ? content.replace('</title>', () => script) : content }
}
