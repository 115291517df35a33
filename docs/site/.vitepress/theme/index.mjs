import DefaultTheme from 'vitepress/theme'
// These must follow the default theme, whose rules they override.
import './style.css'
import './home.css'

// biome-ignore lint/style/noDefaultExport: VitePress reads the default export
export default DefaultTheme
