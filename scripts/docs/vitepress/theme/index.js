// The default theme, with the reader's own fonts, which need no download. style.css must come last to
// override its variables.
import theme from "vitepress/theme-without-fonts";
import "./style.css";

export default theme;
