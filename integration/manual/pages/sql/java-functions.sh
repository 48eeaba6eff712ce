# The stand-ins save a download of Flink. The suite `java` compiles against the real one.
save 'class Initials' Initials.java
javac -cp "$repository/user-code/functions/java/host.jar" -d classes Initials.java
jar --create --file site.jar -C classes .

run 'CREATE FUNCTION initials'
table AL
