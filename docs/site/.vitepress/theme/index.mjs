import DefaultTheme from 'vitepress/theme'
// This must follow the default theme, whose rules it overrides.
import './style.css'

// biome-ignore lint/style/noDefaultExport: VitePress reads the default export
export default DefaultTheme
