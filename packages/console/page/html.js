import { html as litHtml, svg as litSvg } from './lit-html.js'

export { nothing, render } from './lit-html.js'

/** Control characters but for tab and line feed, U+2028, U+2029 and direction marks. They could hide or reorder the text around them. */
const INVISIBLE = /(?![\t\n])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

/** The tag of lit-html, which also shows invisible characters of its strings. @param {TemplateStringsArray} strings @param {unknown[]} values */
export function html(strings, ...values) {
  return litHtml(strings, ...escaped(strings, values))
}

/** @param {TemplateStringsArray} strings @param {unknown[]} values */
export function svg(strings, ...values) {
  return litSvg(strings, ...escaped(strings, values))
}

/** The value of an input field stays as it was typed. @param {TemplateStringsArray} strings @param {unknown[]} values */
function escaped(strings, values) {
  return values.map((value, i) =>
    typeof value === 'string' && !strings[i]?.endsWith('.value=')
      ? value.replace(INVISIBLE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
      : value,
  )
}
